kvd_part(net tls
  SOURCES
    cipher_suites.cc
    self_signed.cc
    system_cas.cc
    tls_context.cc
    tls_session.cc
  DEPS absl::status absl::statusor absl::span
  PRIVATE_DEPS kvd_base absl::strings OpenSSL::SSL OpenSSL::Crypto)
