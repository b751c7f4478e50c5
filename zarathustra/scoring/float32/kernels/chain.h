// A chain of elementwise ops that runs in one pass over memory. chains.py builds it.
#pragma once

#include "vector.h"

enum { MAX_INSTRUCTIONS = 48, MAX_AXES = 6 };

typedef struct {
    Size op, operands[3]; // an operand is the number of an earlier instruction
    float numbers[2];
    float *memory;                             // what LOAD reads; otherwise where the result is stored, or null
    Size rank, size[MAX_AXES], step[MAX_AXES]; // the axes that LOAD reads, innermost first
} Instruction;

// What happens to the results of a product: first ReLU and an upper limit in registers, then a chain in the cache.
typedef struct {
    Size rectify;
    float ceiling;
    const Instruction *chain;
    Size length;
} Ending;

INLINE Vector finish_below(Vector x, Size rectify, float ceiling) {
    return finish(x > ceiling ? (Vector)ceiling : x, rectify);
}

void run_chain(const Instruction *chain, Size length, Size start, Size stop);
