kvd_part(net tls
  SOURCES
    certificate.cc
    certificate_check.cc
    chain.cc
    cipher_suites.cc
    names.cc
    open_connections.cc
    peer_check.cc
    pem_files.cc
    self_signed.cc
    system_cas.cc
    tls_checks.cc
    tls_context.cc
    tls_session.cc
  DEPS absl::status absl::statusor absl::span
  PRIVATE_DEPS kvd_base absl::strings OpenSSL::SSL OpenSSL::Crypto)
