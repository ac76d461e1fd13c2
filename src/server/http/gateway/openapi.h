// A description of the JSON gateway in the format OpenAPI 3, for tools that generate clients or documentation.
#pragma once

#include "base/bytes.h"

namespace kvd::server {

// Made from the routes and the descriptions of their messages when it is first requested. Thread-safe.
const base::SharedBytes& OpenApiJson();

}  // namespace kvd::server
