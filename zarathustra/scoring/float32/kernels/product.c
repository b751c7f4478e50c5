// Matrix products. An output starts as its bias and adds its terms in order, so blocking only decides which outputs
// are computed side by side, and when a partial sum goes through memory.
#include "product.h"

// A block of rows is multiplied by a slab of terms at a time, so that both stay in the CPU's caches.
enum { BLOCK_ROWS = 44 * TILE_ROWS, SLAB_TERMS = 1024, SLAB_RUNS = 32 };
// A tile with fewer vectors has more rows, so that enough sums are independent to keep the CPU busy.
enum { NARROW_ROWS = 8 };
enum { PREFETCH_FLOATS = 384 }; // a prefetch past the end of a buffer is harmless

// Terms that are contiguous in memory, relative to the start of a row.
typedef struct {
    Size offset, length;
} Run;

typedef struct {
    Run runs[SLAB_RUNS];
    Size run_count, first_term, end_term;
} Slab;

typedef struct {
    const float *rows[BLOCK_ROWS + NARROW_ROWS];
    Size count;
} Block;

// Loads `count` floats that lie `step` apart.
INLINE Vector load_strided(const float *x, Size step, Size count) {
    if (step == 1) return load(x, count);
    Vector values = 0;
    UNROLL for (int lane = 0; lane < LANES; lane++) values[lane] = x[min(lane, count - 1) * step];
    return values;
}

// Converts the weights x[term · term_step + output · output_step] to the layout of Packed, and flushes them.
void pack(const float *x, Size terms, Size term_step, Size outputs, Size output_step, float *panels) {
    Size together = output_step == 1 ? LANES : terms; // either way, x is read as 16 sequential streams
    for (Size first = 0; first < terms; first += together) {
        for (Size output = 0; output < outputs; output += LANES) {
            Size panel = output - output % PANEL, width = min(PANEL, outputs - panel);
            Size count = min(LANES, outputs - output);
            for (Size term = first; term < min(first + together, terms); term++) {
                Vector weights = load_strided(x + term * term_step + output * output_step, output_step, count);
                store(panels + panel * terms + term * width + output - panel, count, flush(weights));
            }
        }
    }
}

// Lists the next rows of the windows. The last row is repeated to fill a whole tile.
static void fill_block(Block *block, const float *x, const Layout *layout, Size first, Size count) {
    const Axes size = layout->size, step = layout->step;
    Size column = first % size.width, line = first / size.width % size.height,
         sample = first / size.width / size.height;
    for (Size row = 0; row < count; row++) {
        block->rows[row] = x + sample * step.samples + line * step.height + column * step.width;
        if (++column < size.width) continue;
        column = 0;
        if (++line < size.height) continue;
        line = 0;
        sample++;
    }
    for (Size row = count; row < count + NARROW_ROWS; row++)
        block->rows[row] = block->rows[count - 1];
    block->count = count;
}

// Moves a slab on to the next terms.
static void advance_slab(Slab *slab, const Layout *layout, Size terms) {
    const Axes size = layout->size, step = layout->step;
    Size line_terms = size.kernel_width * size.channels;
    Size run_terms = step.kernel_width == size.channels ? line_terms : size.channels;
    Size term = slab->first_term = slab->end_term, end = min(terms, term + SLAB_TERMS);
    for (slab->run_count = 0; slab->run_count < SLAB_RUNS && term < end; slab->run_count++) {
        Size line = term / line_terms, column = term % line_terms / size.channels, channel = term % size.channels;
        Size length = min(run_terms - term % run_terms, end - term);
        slab->runs[slab->run_count] = (Run){line * step.kernel_height + column * step.kernel_width + channel, length};
        term += length;
    }
    slab->end_term = term;
}

// Adds a slab's terms to the sums of one tile. A term's weights lie `width` floats after the last one's.
INLINE void add_terms(Vector sums[NARROW_ROWS][TILE_VECTORS], int height, int vectors, const float *const *rows,
                      const Slab *slab, const float *weights, Size width) {
    for (const Run *run = slab->runs; run < slab->runs + slab->run_count; run++) {
#pragma clang loop unroll_count(4)
        for (Size term = run->offset; term < run->offset + run->length; term++, weights += width) {
            if (vectors == TILE_VECTORS) __builtin_prefetch(weights + PREFETCH_FLOATS);
            UNROLL for (int row = 0; row < height; row++) {
                UNROLL for (int i = 0; i < vectors; i++) {
                    sums[row][i] = fused(rows[row][term], load(weights + i * LANES, LANES), sums[row][i]);
                }
            }
        }
    }
}

// Multiplies a block by one slab of a panel. `target` starts at the block's first row and the panel's first output.
INLINE void multiply_tiles(int vectors, const Block *block, const Slab *slab, const float *weights, Size width,
                           Target target) {
    const int height = vectors == TILE_VECTORS ? TILE_ROWS : NARROW_ROWS;
    Size counts[TILE_VECTORS];
    UNROLL for (int i = 0; i < vectors; i++) counts[i] = i < vectors - 1 ? LANES : target.outputs - i * LANES;
    for (Size first = 0; first < block->count; first += height) {
        Size last = min(height, block->count - first) - 1;
        Vector sums[NARROW_ROWS][TILE_VECTORS];
        UNROLL for (int i = 0; i < vectors; i++) {
            Vector bias = target.bias ? load(target.bias + i * LANES, LANES) : 0;
            UNROLL for (int row = 0; row < height; row++) sums[row][i] = bias;
        }
        if (slab->first_term) {
            UNROLL for (int row = 0; row < height; row++) {
                const float *y = target.y + (first + min(row, last)) * target.step;
                UNROLL for (int i = 0; i < vectors; i++) sums[row][i] = load(y + i * LANES, counts[i]);
            }
        }
        add_terms(sums, height, vectors, block->rows + first, slab, weights, width);
        if (target.finish != UNFINISHED) {
            UNROLL for (int row = 0; row < height; row++) {
                UNROLL for (int i = 0; i < vectors; i++) {
                    sums[row][i] = finish_below(sums[row][i], target.finish == RECTIFY, target.ceiling);
                }
            }
        }
        UNROLL for (int row = 0; row < height; row++) {
            float *y = target.y + (first + min(row, last)) * target.step;
            UNROLL for (int i = 0; i < vectors; i++) store(y + i * LANES, counts[i], sums[row][i]);
        }
    }
}

typedef float Half __attribute__((ext_vector_type(LANES / 2), aligned(4)));

INLINE void add_half_terms(Half sums[NARROW_ROWS], const float *const *rows, const Slab *slab, const float *weights,
                           Size width) {
    for (const Run *run = slab->runs; run < slab->runs + slab->run_count; run++) {
        SCALAR for (Size term = run->offset; term < run->offset + run->length; term++, weights += width) {
            UNROLL for (int row = 0; row < NARROW_ROWS; row++) {
                sums[row] = __builtin_elementwise_fma((Half)rows[row][term], *(const Half *)weights, sums[row]);
            }
        }
    }
}

// Like multiply_tiles, for at most LANES / 2 outputs. Where a Vector takes several registers, this saves half of them.
__attribute__((noinline)) static void multiply_halves(const Block *block, const Slab *slab, const float *weights,
                                                      Size width, Target target) {
    for (Size first = 0; first < block->count; first += NARROW_ROWS) {
        Size last = min(NARROW_ROWS, block->count - first) - 1;
        Half sums[NARROW_ROWS], bias = target.bias ? *(const Half *)target.bias : 0;
        UNROLL for (int row = 0; row < NARROW_ROWS; row++) {
            const float *y = target.y + (first + min(row, last)) * target.step;
            sums[row] = slab->first_term ? load_part(y, target.outputs).lo : bias;
        }
        add_half_terms(sums, block->rows + first, slab, weights, width);
        UNROLL for (int row = 0; row < NARROW_ROWS; row++) {
            Vector sum = 0;
            sum.lo = sums[row];
            if (target.finish != UNFINISHED) sum.lo = finish_below(sum, target.finish == RECTIFY, target.ceiling).lo;
            store_part(target.y + (first + min(row, last)) * target.step, target.outputs, sum);
        }
    }
}

// Multiplies a block by one slab of all panels. `target` starts at the block's first row.
static void multiply_slab(const Block *block, const Slab *slab, Packed weights, Target target) {
    for (Size panel = 0; panel < target.outputs; panel += PANEL) {
        Size width = min(PANEL, weights.outputs - panel);
        const float *start = weights.panels + panel * weights.terms + slab->first_term * width;
        Target part = target;
        part.bias = target.bias ? target.bias + panel : 0;
        part.y += panel;
        part.outputs = min(PANEL, target.outputs - panel);
        if (part.outputs == PANEL) {
            multiply_tiles(TILE_VECTORS, block, slab, start, PANEL, part);
            continue;
        }
        if (TILE_VECTORS == 1 && part.outputs <= LANES / 2) {
            multiply_halves(block, slab, start, width, part);
            continue;
        }
        UNROLL for (int vectors = 1; vectors <= TILE_VECTORS; vectors++) {
            if ((part.outputs + LANES - 1) / LANES == vectors) multiply_tiles(vectors, block, slab, start, width, part);
        }
    }
}

// Multiplies up to BLOCK_ROWS rows of the windows, from `first` on.
static void multiply_block(const float *x, const Layout *layout, Size first, Size count, Packed weights,
                           Target target) {
    Size terms = layout->size.kernel_height * layout->size.kernel_width * layout->size.channels;
    Block block;
    Slab slab;
    fill_block(&block, x, layout, first, count);
    for (slab.end_term = 0; slab.end_term < terms;) {
        advance_slab(&slab, layout, terms);
        Target part = target;
        part.y += first * target.step;
        if (slab.end_term < terms) part.finish = UNFINISHED;
        multiply_slab(&block, &slab, weights, part);
    }
}

// Multiplies the windows of one group by the first terms and outputs of packed weights.
void multiply(const float *x, const Layout *layout, Packed weights, Target target) {
    Size rows = layout->size.samples * layout->size.height * layout->size.width;
    for (Size first = 0; first < rows; first += BLOCK_ROWS)
        multiply_block(x, layout, first, min(BLOCK_ROWS, rows - first), weights, target);
}

// Packs the weights (groups, outputs, terms) of each group. `steps` are their strides.
void pack_groups(const float *x, Size groups, Size outputs, Size terms, const Size steps[3], float *panels) {
    for (Size group = 0; group < groups; group++)
        pack(x + group * steps[0], terms, steps[2], outputs, steps[1], panels + group * outputs * terms);
}

// Multiplies each group of the windows by its own weights. y is rows × groups × outputs.
void multiply_groups(const float *x, const Layout *layout, const float *panels, const float *bias, Size outputs,
                     const Ending *ending, float *y) {
    const Axes size = layout->size;
    Size rows = size.samples * size.height * size.width, terms = size.kernel_height * size.kernel_width * size.channels;
    Size step = size.groups * outputs;
    for (Size row = 0; row < rows; row += BLOCK_ROWS) {
        Size count = min(BLOCK_ROWS, rows - row);
        for (Size group = 0; group < size.groups; group++) {
            Size first = group * outputs;
            Target target = {bias + first,   y + first, step, outputs, ending->rectify ? RECTIFY : FLUSH,
                             ending->ceiling};
            Packed weights = {panels + first * terms, terms, outputs};
            multiply_block(x + group * layout->step.groups, layout, row, count, weights, target);
        }
        run_chain(ending->chain, ending->length, row * step, (row + count) * step);
    }
}

// Multiplies `count` pairs of matrices. `panels` is workspace for one right matrix, and LANES more floats.
void multiply_matrices(const float *left, const float *right, Size count, Size rows, Size terms, Size columns,
                       float *panels, float *y) {
    Layout layout = describe_matrix(rows, terms, terms);
    store(panels + terms * columns, LANES, 0); // leftovers could be denormal, and slow down the unused lanes
    for (Size i = 0; i < count; i++) {
        pack(right + i * terms * columns, terms, columns, columns, 1, panels);
        Target target = describe_target(0, y + i * rows * columns, columns, FLUSH);
        multiply(left + i * rows * terms, &layout, (Packed){panels, terms, columns}, target);
    }
}

INLINE void add_window(const float *parts, Axes size, Axes step, float *y) {
    for (Size line = 0; line < size.kernel_height; line++) {
        for (Size column = 0; column < size.kernel_width; column++, parts += size.channels) {
            float *sums = y + line * step.kernel_height + column * step.kernel_width;
            add_rows(sums, parts, size.channels, sums);
        }
    }
}

// Ends a transposed convolution: adds contiguous `parts` to the overlapping windows of y. The windows are visited from
// last to first, so that each sum gets its terms in the kernel's order.
void add_windows(const float *parts, const Layout *layout, float *y) {
    const Axes size = layout->size, step = layout->step;
    const Size terms = size.kernel_height * size.kernel_width * size.channels;
    for (Size sample = 0; sample < size.samples; sample++) {
        for (Size line = size.height - 1; line >= 0; line--) {
            for (Size column = size.width - 1; column >= 0; column--) {
                const float *own = parts + ((sample * size.height + line) * size.width + column) * size.groups * terms;
                float *start = y + sample * step.samples + line * step.height + column * step.width;
                for (Size group = 0; group < size.groups; group++)
                    add_window(own + group * terms, size, step, start + group * step.groups);
            }
        }
    }
}
