/* The version of the headers of libkvd. For C and C++. */
#pragma once

#define KVD_VERSION_MAJOR 0
#define KVD_VERSION_MINOR 9
#define KVD_VERSION_PATCH 0
#define KVD_VERSION_STRING "0.9.0"
/* For comparisons: 0.9.0 is 900, and 1.2.3 is 10203. */
#define KVD_VERSION_NUMBER (KVD_VERSION_MAJOR * 10000 + KVD_VERSION_MINOR * 100 + KVD_VERSION_PATCH)
