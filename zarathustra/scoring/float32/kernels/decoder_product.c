// Products with the decoder's matrices, which stay in 16 bits in memory and are widened in registers. As in product.c,
// an output adds its terms in order, so no size below changes a bit.
#include "decoder.h"

typedef enum { FLOAT32, FLOAT16, BFLOAT16 } Precision;

// A tile keeps its sums in registers: for each of its rows, a strip of outputs that takes two of them.
#ifdef __AVX512F__
enum { STRIP = 32, TILE_ROWS = 12 };
#else
enum { STRIP = 16, TILE_ROWS = 6 };
#endif
enum { PANEL = 32 }; // matrix.PANEL
// A block of rows is copied a slab of terms at a time, and stays in the second-level cache while all panels pass by.
enum { BLOCK_ROWS = 11 * TILE_ROWS, SLAB_TERMS = 1024 };

typedef float Strip __attribute__((ext_vector_type(STRIP), aligned(4)));
typedef float Half __attribute__((ext_vector_type(STRIP / 2), aligned(4)));
typedef unsigned Pairs __attribute__((ext_vector_type(STRIP / 2), aligned(2)));
typedef _Float16 Float16s __attribute__((ext_vector_type(STRIP / 2), aligned(2)));

// A strip in two registers. They hold its even and odd outputs for BFLOAT16, and otherwise its two halves.
typedef struct {
    Half first, second;
} Halves;

typedef struct {
    const float *x; // from pack_tile
    const char *weights;
    Size terms;
    const float *start; // the sums before these terms
    float *y;
    Size start_step, y_step;
    bool is_last;
    const char *prefetched; // moves on with each term, through this tile's part of the next panel
    Size prefetch_step;
} Tile;

static const float ZEROS[PANEL];

INLINE Size measure_weight(Precision precision) {
    return precision == FLOAT32 ? 4 : 2;
}

INLINE Halves widen(const char *weights, Precision precision) {
    if (precision == BFLOAT16) {
        Pairs pairs = *(const Pairs *)weights;
        return (Halves){(Half)(pairs << 16), (Half)(pairs & 0xFFFF0000U)};
    }
    if (precision == FLOAT16) {
        const Float16s *halves = (const Float16s *)weights;
        return (Halves){__builtin_convertvector(halves[0], Half), __builtin_convertvector(halves[1], Half)};
    }
    return (Halves){((const Half *)weights)[0], ((const Half *)weights)[1]};
}

INLINE Halves load_sums(const float *y, Precision precision) {
    Strip sums = *(const Strip *)y;
    return precision == BFLOAT16 ? (Halves){sums.even, sums.odd} : (Halves){sums.lo, sums.hi};
}

INLINE void store_sums(float *y, Halves halves, Precision precision, bool is_last) {
    Strip sums = 0;
    if (precision == BFLOAT16) {
        sums.even = halves.first, sums.odd = halves.second;
    } else {
        sums.lo = halves.first, sums.hi = halves.second;
    }
    *(Strip *)y = is_last ? (__builtin_elementwise_abs(sums) < TINY ? (Strip)0 : sums) : sums;
}

// Adds one term to the sums. The rows' factors lie LANES apart.
INLINE void add_term(Halves sums[TILE_ROWS], int height, const float *x, Halves weight) {
    UNROLL for (int row = 0; row < height; row++) {
        Half factor = x[(Size)row * LANES];
        sums[row].first = __builtin_elementwise_fma(factor, weight.first, sums[row].first);
        sums[row].second = __builtin_elementwise_fma(factor, weight.second, sums[row].second);
    }
}

INLINE void multiply_rows(int height, Precision precision, const Tile *tile) {
    Halves sums[TILE_ROWS];
    UNROLL for (int row = 0; row < height; row++) sums[row] =
        load_sums(tile->start + row * tile->start_step, precision);
    const float *x = tile->x;
    const char *weights = tile->weights, *prefetched = tile->prefetched;
    const Size term_bytes = PANEL * measure_weight(precision);
    Size left = tile->terms;
    for (; left >= LANES; left -= LANES, x += (Size)height * LANES) {
#pragma clang loop unroll_count(4)
        for (Size term = 0; term < LANES; term++, weights += term_bytes, prefetched += tile->prefetch_step) {
            __builtin_prefetch(prefetched, 0, 2);
            add_term(sums, height, x + term, widen(weights, precision));
        }
    }
    SCALAR for (Size term = 0; term < left; term++)
        add_term(sums, height, x + term, widen(weights + term * term_bytes, precision));
    UNROLL for (int row = 0; row < height; row++)
        store_sums(tile->y + row * tile->y_step, sums[row], precision, tile->is_last);
}

// Compiles multiply_rows for each height and precision.
__attribute__((noinline)) static void multiply_tile(Size height, Precision precision, const Tile *tile) {
    UNROLL for (int rows = 1; rows <= TILE_ROWS; rows++) {
        if (height != rows) continue;
        if (precision == FLOAT32) multiply_rows(rows, FLOAT32, tile);
        if (precision == FLOAT16) multiply_rows(rows, FLOAT16, tile);
        if (precision == BFLOAT16) multiply_rows(rows, BFLOAT16, tile);
    }
}

// Computes a tile that has fewer than STRIP outputs in a buffer, because y has no room for the others.
static void multiply_narrow_tile(Size height, Size outputs, Precision precision, Tile tile) {
    float buffer[TILE_ROWS * STRIP], *y = tile.y;
    Size y_step = tile.y_step;
    for (Size row = 0; row < height; row++) {
        for (Size i = 0; i < STRIP; i += LANES)
            store(buffer + row * STRIP + i, LANES, load(tile.start + row * tile.start_step + i, max(0, outputs - i)));
    }
    tile.start = tile.y = buffer, tile.start_step = tile.y_step = STRIP;
    multiply_tile(height, precision, &tile);
    for (Size row = 0; row < height; row++) {
        for (Size i = 0; i < outputs; i += LANES)
            store(y + row * y_step + i, outputs - i, load(buffer + row * STRIP + i, LANES));
    }
}

// Copies a tile's rows so that it reads them as one stream: LANES terms of each row, and then the next LANES.
static void pack_tile(const float *x, Size height, Size step, Size terms, float *packed) {
    for (Size row = 0; row < height; row++) {
        for (Size term = 0; term < terms; term += LANES)
            store(packed + term * height + row * LANES, LANES, load(x + row * step + term, terms - term));
    }
}

// A block's rows and one slab of terms. Its tiles have about the same height, because a low one is slow.
typedef struct {
    const float *x;
    const char *panels; // at the slab's first term
    const float *bias;
    float *y;
    Size rows, x_step, y_step, outputs, terms, panel_bytes;
    bool starts_as_y, is_last;
} Slab;

static void multiply_slab(const Slab *slab, Precision precision, float *packed) {
    const Size tiles = (slab->rows + TILE_ROWS - 1) / TILE_ROWS, padded = (slab->terms + LANES - 1) / LANES * LANES;
    Size firsts[BLOCK_ROWS / TILE_ROWS + 1];
    for (Size i = 0; i <= tiles; i++)
        firsts[i] = i * slab->rows / tiles;
    for (Size i = 0; i < tiles; i++) {
        const float *x = slab->x + firsts[i] * slab->x_step;
        pack_tile(x, firsts[i + 1] - firsts[i], slab->x_step, slab->terms, packed + firsts[i] * padded);
    }

    const Size term_bytes = PANEL * measure_weight(precision), visits = tiles * (PANEL / STRIP);
    Tile tile = {.terms = slab->terms, .y_step = slab->y_step, .is_last = slab->is_last};
    tile.prefetch_step = (term_bytes + visits - 1) / visits;
    tile.start_step = slab->starts_as_y ? slab->y_step : 0;
    for (Size output = 0; output < slab->outputs; output += STRIP) {
        const char *panel = slab->panels + output / PANEL * slab->panel_bytes;
        tile.weights = panel + output % PANEL * measure_weight(precision);
        if (output % PANEL == 0) tile.prefetched = panel + slab->panel_bytes; // harmless past the end
        for (Size i = 0; i < tiles; i++, tile.prefetched += tile.prefetch_step * tile.terms) {
            tile.x = packed + firsts[i] * padded;
            tile.y = slab->y + firsts[i] * slab->y_step + output;
            const float *bias = slab->bias ? slab->bias + output : ZEROS;
            tile.start = slab->starts_as_y ? tile.y : bias;
            if (output + STRIP <= slab->outputs) {
                multiply_tile(firsts[i + 1] - firsts[i], precision, &tile);
            } else {
                multiply_narrow_tile(firsts[i + 1] - firsts[i], slab->outputs - output, precision, tile);
            }
        }
    }
}

// Returns the floats of workspace that `project` needs.
Size measure_projection(void) {
    return (Size)BLOCK_ROWS * SLAB_TERMS;
}

// Multiplies x by a matrix in the layout of matrix.py. `bias` may be null.
void project(const float *x, const Extent *input, const char *panels, Size precision, const float *bias,
             Size accumulate, float *workspace, float *y, const Extent *output) {
    const Size blocks = (input->rows + BLOCK_ROWS - 1) / BLOCK_ROWS, terms = input->columns;
    const Size term_bytes = PANEL * measure_weight((Precision)precision);
    Slab slab = {.bias = bias, .x_step = input->step, .y_step = output->step, .outputs = output->columns};
    slab.panel_bytes = terms * term_bytes;
    for (Size block = 0; block < blocks; block++) {
        Size first = block * input->rows / blocks;
        slab.rows = (block + 1) * input->rows / blocks - first;
        slab.y = y + first * output->step;
        for (Size term = 0; term < terms; term += SLAB_TERMS) {
            slab.x = x + first * input->step + term;
            slab.panels = panels + term * term_bytes;
            slab.terms = min(SLAB_TERMS, terms - term);
            slab.starts_as_y = accumulate || term > 0;
            slab.is_last = term + slab.terms == terms;
            multiply_slab(&slab, (Precision)precision, workspace);
        }
    }
}
