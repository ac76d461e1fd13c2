// Differences from etcd's Go client that gRPC and OpenSSL let only a whole process remove. For
// programs; a library must not change its host in this way.
//
// Thread-safety: call it first in main, before there are other threads.
#pragma once

namespace kvd::channel {

// Allows client certificates with RSA keys from 1024 bits, and ChaCha20 and AES-CBC under TLS 1.2.
// GRPC_SSL_CIPHER_SUITES stays if the user has set it.
void AdjustProcessToGo();

}  // namespace kvd::channel
