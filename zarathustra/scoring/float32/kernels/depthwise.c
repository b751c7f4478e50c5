// Windows whose groups have one channel each and lie side by side in memory: a vector then spans 16 groups.
#include "product.h"

// Neighbouring windows whose results stay in registers, and share each weight that is loaded.
enum { WINDOWS = TILE_VECTORS > 1 ? 8 : 4 };
enum { MAX_PADDED_WIDTH = 64 }; // a wider kernel must not reach into the padding
enum { CHAINED_FLOATS = 2048 }; // results that are collected before a chain runs on them

// Element k of window i along an axis is at i · stride + k · dilation - before. Outside of 0 … size - 1 it is padding,
// and is skipped: weights are finite, so it would add zero.
typedef struct {
    Size size, stride, dilation, before;
} Border;

typedef struct {
    const float *x, *weights, *bias; // weights are terms × groups; without them, the result is the maximum
    int is_mean;                     // there is one weight for all, and no bias
    Axes size, step;
    Border lines, columns;
    Ending ending;
} Filter;

// Up to WINDOWS windows of one line, and which of their elements are not padding.
typedef struct {
    Size start, windows; // `start` is the offset of the first one in x
    Size first_line, end_line;
    unsigned char masks[MAX_PADDED_WIDTH]; // for each column of the kernel, a bit for each window
} Tile;

INLINE int is_inside(Border border, Size window, Size element) {
    Size position = window * border.stride + element * border.dilation - border.before;
    return position >= 0 && position < border.size;
}

INLINE unsigned char find_mask(Border border, Size first, Size windows, Size element) {
    unsigned mask = (1u << (unsigned)windows) - 1;
    for (Size i = 0; i < windows && !is_inside(border, first + i, element); i++)
        mask &= ~(1u << (unsigned)i);
    for (Size i = windows - 1; i >= 0 && !is_inside(border, first + i, element); i--)
        mask &= ~(1u << (unsigned)i);
    return (unsigned char)mask;
}

INLINE Vector reduce(int is_sum, Vector result, Vector next, Vector weight) {
    if (is_sum) return fused(next, weight, result);
    return ((next > result) | (next != next)) ? next : result; // a NaN wins, and then stays
}

// Reduces a tile for `count` groups from `group` on.
INLINE void reduce_tile(int is_sum, const Filter *f, const Tile *tile, Size group, Size count, float *y) {
    const Size groups = f->size.groups, width = f->size.kernel_width, step = f->step.width;
    Vector results[WINDOWS];
    UNROLL for (int i = 0; i < WINDOWS; i++) results[i] = !is_sum      ? -INFINITE
                                                          : f->is_mean ? 0
                                                                       : load(f->bias + group, count);
    for (Size line = tile->first_line; line < tile->end_line; line++) {
        Size offset = tile->start + line * f->step.kernel_height + group, term = line * width * groups + group;
        for (Size column = 0; column < width; column++, offset += f->step.kernel_width, term += groups) {
            Vector weight = !is_sum ? 0 : f->is_mean ? *f->weights : load(f->weights + term, count);
            unsigned mask = tile->masks[column % MAX_PADDED_WIDTH];
            const float *x = f->x + offset;
            if (mask == (1u << (unsigned)WINDOWS) - 1) {
                UNROLL for (int i = 0; i < WINDOWS; i++, x += step) {
                    results[i] = reduce(is_sum, results[i], load(x, count), weight);
                }
            } else {
                UNROLL for (int i = 0; i < WINDOWS; i++, x += step) {
                    if (mask >> (unsigned)i & 1u) results[i] = reduce(is_sum, results[i], load(x, count), weight);
                }
            }
        }
    }
    const Size windows = tile->windows, rectify = f->ending.rectify;
    const float ceiling = f->ending.ceiling;
    UNROLL for (int i = 0; i < WINDOWS; i++, y += groups) {
        if (i < windows) store(y + group, count, finish_below(results[i], rectify, ceiling));
    }
}

// A function of its own, so that the innermost loop has enough registers.
__attribute__((noinline)) static void reduce_groups(const Filter *f, const Tile *tile, float *y) {
    Size left = f->size.groups % LANES, whole = f->size.groups - left;
    UNROLL for (int is_sum = 0; is_sum < 2; is_sum++) {
        if (is_sum != !!f->weights) continue;
        for (Size group = 0; group < whole; group += LANES)
            reduce_tile(is_sum, f, tile, group, LANES, y);
        if (left) reduce_tile(is_sum, f, tile, whole, left, y);
    }
}

static void reduce_line(const Filter *f, Size start, Size line, float *y) {
    Tile tile;
    tile.first_line = 0, tile.end_line = f->size.kernel_height;
    while (tile.first_line < tile.end_line && !is_inside(f->lines, line, tile.first_line))
        tile.first_line++;
    while (tile.first_line < tile.end_line && !is_inside(f->lines, line, tile.end_line - 1))
        tile.end_line--;
    for (Size first = 0; first < f->size.width; first += WINDOWS) {
        tile.start = start + first * f->step.width, tile.windows = min(WINDOWS, f->size.width - first);
        for (Size column = 0; column < min(f->size.kernel_width, MAX_PADDED_WIDTH); column++)
            tile.masks[column] = find_mask(f->columns, first, tile.windows, column);
        reduce_groups(f, &tile, y + first * f->size.groups);
    }
}

// Depthwise convolutions, pooling and batch normalization. `origin` is the offset in x of the first window, which is
// negative if that starts in the padding.
void reduce_windows(const float *x, Size origin, const Layout *layout, const Border borders[2], const float *weights,
                    const float *bias, const Ending *ending, float *y) {
    const Filter f = {x, weights, bias, !bias, layout->size, layout->step, borders[0], borders[1], *ending};
    Size chained = 0, done = 0;
    for (Size sample = 0; sample < f.size.samples; sample++) {
        for (Size line = 0; line < f.size.height; line++) {
            reduce_line(&f, origin + sample * f.step.samples + line * f.step.height, line, y + done);
            done += f.size.width * f.size.groups;
            if (done - chained < CHAINED_FLOATS) continue;
            run_chain(ending->chain, ending->length, chained, done);
            chained = done;
        }
    }
    run_chain(ending->chain, ending->length, chained, done);
}
