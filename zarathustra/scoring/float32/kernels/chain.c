// Elementwise ops. Many are long series of dependent operations, so wider vectors are used to hide the latency.
#define LANES 32
#include "chain.h"
#include "activations.h"

// Every instruction processes a block at a time, so intermediate results stay in the first-level cache.
enum { BLOCK = 512 };

// In the order of chains.OPS, which starts with the activations.
enum { ADD = ERF + 1, SUB, MUL, DIV, AFFINE, SCALE, FUSED, CLIP, LEAKY, FILL, WHERE, MATCH };
enum { EXP = MATCH + 1, LOG, SQRT, RECIPROCAL, ROUND, LOAD };

typedef double Wide __attribute__((ext_vector_type(LANES)));
typedef unsigned long long WideBits __attribute__((ext_vector_type(LANES)));

static const double LOG_2_HIGH = 0xB17217F8p-32, LOG_2_LOW = -0x1718432A1B0E26p-87;

// The two series below are shorter than their definitions and use FMA, so they differ in float64. Rounded to float32
// they are the same for every input, which test_float32_bits.py checks exhaustively.
INLINE Wide fused_wide(Wide a, Wide b, Wide c) {
    return __builtin_elementwise_fma(a, b, c);
}

// `exp` of zarathustra/exact/functions.py, rounded to float32.
INLINE Vector precise_exp(Vector given) {
    const double integers = 0x1.8p52;
    given = given < -30 ? (Vector)-30 : given;
    Wide x = __builtin_convertvector(given > 89 ? (Vector)89 : given, Wide);
    Wide rounded = fused_wide(x, 1 / (LOG_2_HIGH + LOG_2_LOW), integers), power = rounded - integers;
    Wide rest = fused_wide(power, -LOG_2_LOW, fused_wide(power, -LOG_2_HIGH, x));
    double factorial = 479001600; // of 12
    Wide series = 1 / factorial;
    UNROLL for (int n = 12; n > 0; n--) series = fused_wide(series, rest, 1 / (factorial /= n));
    return __builtin_convertvector(series * (Wide)(((WideBits)rounded + 1023) << 52), Vector);
}

// `log` of zarathustra/exact/functions.py, rounded to float32. x is never denormal.
INLINE Vector precise_log(Vector x) {
    Integers exponent = (Integers)((Bits)x - 0x3F3504F4) >> 23; // the first float above √½
    Wide rest = __builtin_convertvector((Vector)((Bits)x - ((Bits)exponent << 23)), Wide);
    Wide power = __builtin_convertvector(exponent, Wide), ratio = (rest - 1) / (rest + 1), series = 1.0 / 19;
    UNROLL for (int n = 17; n > 0; n -= 2) series = fused_wide(series, ratio * ratio, 1.0 / n);
    Vector value = __builtin_convertvector(power * LOG_2_HIGH + (2 * ratio * series + power * LOG_2_LOW), Vector);
    Vector beyond = x == 0 ? (Vector)-INFINITE : x < 0 ? (Vector)__builtin_nanf("") : x;
    return ((x > 0) & (x < INFINITE)) ? value : beyond;
}

// The operands are already flushed, so an op that only selects among them need not flush.
INLINE Vector compute(int op, Vector a, Vector b, Vector c, float first, float second) {
    switch (op) {
    case ADD:
        return flush(a + b);
    case SUB:
        return flush(a - b);
    case MUL:
        return flush(a * b);
    case DIV:
        return flush(a / b);
    case AFFINE:
        return flush(a * b + c);
    case SCALE:
        return flush(a * first + second);
    case FUSED:
        return flush(fused(a, b, c));
    case CLIP:
        a = a < first ? (Vector)first : a;
        return a > second ? (Vector)second : a;
    case LEAKY:
        return flush(a > a * first ? a : a * first);
    case FILL:
        return a != a ? (Vector)first : a;
    case WHERE:
        return a != 0 ? b : c;
    case MATCH:
        return a == first ? (Vector)second : b;
    case EXP:
        return flush(precise_exp(a));
    case LOG:
        return flush(precise_log(a));
    case SQRT:
        return flush(__builtin_elementwise_sqrt(a));
    case RECIPROCAL:
        return flush(1 / a);
    case ROUND:
        return flush(__builtin_elementwise_roundeven(a));
    default:
        return apply((Activation)op, a);
    }
}

static void execute_vectors(Size op, const Vector *a, const Vector *b, const Vector *c, const float numbers[2],
                            Size count, Vector *y) {
    const float first = numbers[0], second = numbers[1];
    // Unrolling gives each op a loop of its own, without a branch inside.
    UNROLL for (int known = 0; known < LOAD; known++) {
        if (known != op) continue;
        for (Size i = 0; i < count; i++)
            y[i] = compute(known, a[i], b[i], c[i], first, second);
    }
}

static void execute(Size op, const float *a, const float *b, const float *c, const float numbers[2], Size count,
                    float *y) {
    Size left = count % LANES, whole = count - left;
    execute_vectors(op, (const Vector *)a, (const Vector *)b, (const Vector *)c, numbers, count / LANES, (Vector *)y);
    if (!left) return;
    Vector last[] = {load(a + whole, left), load(b + whole, left), load(c + whole, left)};
    execute_vectors(op, last, last + 1, last + 2, numbers, 1, last);
    store(y + whole, left, last[0]);
}

// Returns `count` elements of a strided or broadcast array. Unless they are adjacent, they are copied to `block`.
static const float *gather(const Instruction *source, Size start, Size count, float *block) {
    const Size *size = source->size, *step = source->step;
    Size index[MAX_AXES] = {0}, offset = 0;
    for (Size axis = 0; axis < source->rank; start /= size[axis++]) {
        index[axis] = start % size[axis];
        offset += index[axis] * step[axis];
    }
    if (step[0] == 1 && index[0] + count <= size[0]) return source->memory + offset;

    for (Size done = 0; done < count;) {
        const float *x = source->memory + offset;
        Size run = min(size[0] - index[0], count - done);
        if (step[0] > 1) {
            for (Size i = 0; i < run; i++)
                block[done + i] = x[i * step[0]]; // NOLINT(clang-analyzer-security.ArrayBound): `run` is positive
        } else {
            for (Size i = 0; i < run; i += LANES)
                store(block + done + i, LANES, step[0] ? load(x + i, run - i) : *x);
        }
        done += run;
        offset -= index[0] * step[0];
        index[0] = 0;
        for (Size axis = 1; axis < source->rank; axis++) {
            offset += step[axis];
            if (++index[axis] < size[axis]) break;
            offset -= size[axis] * step[axis];
            index[axis] = 0;
        }
    }
    return block;
}

// Computes the elements from `start` to `stop` of every result of a chain.
void run_chain(const Instruction *chain, Size length, Size start, Size stop) {
    _Alignas(64) float blocks[MAX_INSTRUCTIONS][BLOCK + LANES]; // `gather` stores whole vectors
    const float *results[MAX_INSTRUCTIONS];
    for (; length && start < stop; start += BLOCK) {
        Size count = min(BLOCK, stop - start);
        for (Size i = 0; i < length; i++) {
            const Instruction *one = chain + i;
            if (one->op == LOAD) {
                results[i] = gather(one, start, count, blocks[i]);
                continue;
            }
            const Size *operands = one->operands;
            float *y = one->memory ? one->memory + start : blocks[i];
            execute(one->op, results[operands[0]], results[operands[1]], results[operands[2]], one->numbers, count, y);
            results[i] = y;
        }
    }
}

void activate(Size activation, const float *x, Size count, float *y) {
    execute(activation, x, x, x, (const float[2]){0}, count, y);
}

// `combination` is in the order of reference.COMBINATIONS.
void combine(Size combination, const float *first, const float *second, Size count, float *y) {
    execute(ADD + combination, first, second, second, (const float[2]){0}, count, y);
}
