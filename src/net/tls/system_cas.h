// The CA certificates of the system. They are read from the places that Go's crypto/x509 knows, because the
// directory that is compiled into a static OpenSSL exists only on some distributions. SSL_CERT_FILE replaces
// the list of files. SSL_CERT_DIR, with colons between its entries, replaces the list of directories.
//
// Thread-safety: thread-safe. Errors: none; files and certificates that cannot be read are left out.
#pragma once

#include <string>

namespace kvd::net {

// Reads the files, and returns each certificate once, in PEM form. TlsContext does this by itself.
std::string SystemCasAsPem();

}  // namespace kvd::net
