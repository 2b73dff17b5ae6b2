#pragma once

#include <stddef.h>
#include <stdint.h>

// musterName is a published name and its value.
typedef struct {
	const char *key;
	const char *data;
	size_t size;
	int text; // nonzero for a string, 0 for a byte object
	uint32_t rank;
} musterName;
