#include "client/channel/process_settings.h"

#include <openssl/ssl.h>

#include <cstdlib>

namespace kvd::channel {
namespace {

void AllowShortKeys(void* context, void*, CRYPTO_EX_DATA*, int, long, void*) {
  SSL_CTX_set_security_level(static_cast<SSL_CTX*>(context), 1);
}

}  // namespace

void AdjustProcessToGo() {
  setenv("GRPC_SSL_CIPHER_SUITES", "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES+SHA1", 0);
  // gRPC does not hand out its contexts. OpenSSL calls this function for each new one.
  SSL_CTX_get_ex_new_index(0, nullptr, AllowShortKeys, nullptr, nullptr);
}

}  // namespace kvd::channel
