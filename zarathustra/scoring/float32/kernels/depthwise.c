// Windows whose groups have one channel each and lie side by side in memory: a vector then spans 16 groups.
#include "product.h"

// Neighbouring windows whose results stay in registers, and share each weight that is loaded.
enum { WINDOWS = TILE_VECTORS > 1 ? 8 : 4 };
enum { CHAINED_FLOATS = 2048 }; // results that are collected before a chain runs on them

// Element k of window i along an axis is at i · stride + k · dilation - before. Outside of 0 … size - 1 it is padding,
// and is skipped: weights are finite, so it would add zero.
typedef struct {
    Size size, stride, dilation, before;
} Border;

typedef struct {
    const float *x, *weights, *bias; // weights are terms × groups; without them, the result is the maximum
    Axes size, step;
    Border lines, columns;
    Size rectify;
    float ceiling;
} Filter;

INLINE int is_inside(Border border, Size window, Size element) {
    Size position = window * border.stride + element * border.dilation - border.before;
    return position >= 0 && position < border.size;
}

INLINE Vector reduce(int is_sum, Vector result, Vector next, Vector weight) {
    if (is_sum) return fused(next, weight, result);
    return ((next > result) | (next != next)) ? next : result; // a NaN wins, and then stays
}

// Reduces up to WINDOWS windows of a line from `column` on, for `count` groups. `start` is their offset in x.
INLINE void reduce_tile(int is_sum, const Filter *f, Size start, Size line, Size column, Size group, Size count,
                        float *y) {
    Size windows = min(WINDOWS, f->size.width - column), step = f->step.width;
    Vector results[WINDOWS];
    UNROLL for (int i = 0; i < WINDOWS; i++) results[i] = is_sum ? load(f->bias + group, count) : -INFINITE;
    for (Size down = 0; down < f->size.kernel_height; down++) {
        if (!is_inside(f->lines, line, down)) continue;
        for (Size across = 0; across < f->size.kernel_width; across++) {
            Size term = down * f->size.kernel_width + across;
            Size offset = start + down * f->step.kernel_height + across * f->step.kernel_width;
            Vector weight = is_sum ? load(f->weights + term * f->size.groups + group, count) : 0;
            if (windows == WINDOWS && is_inside(f->columns, column, across) &&
                is_inside(f->columns, column + WINDOWS - 1, across)) {
                UNROLL for (int i = 0; i < WINDOWS; i++) {
                    results[i] = reduce(is_sum, results[i], load(f->x + (offset + i * step), count), weight);
                }
                continue;
            }
            UNROLL for (int i = 0; i < WINDOWS; i++) {
                if (i < windows && is_inside(f->columns, column + i, across))
                    results[i] = reduce(is_sum, results[i], load(f->x + (offset + i * step), count), weight);
            }
        }
    }
    UNROLL for (int i = 0; i < WINDOWS; i++) {
        if (i < windows) store(y + i * f->size.groups, count, finish_below(results[i], f->rectify, f->ceiling));
    }
}

INLINE void reduce_line(int is_sum, const Filter *f, Size start, Size line, float *y) {
    Size groups = f->size.groups, whole = groups - groups % LANES;
    for (Size column = 0; column < f->size.width; column += WINDOWS) {
        Size first = start + column * f->step.width;
        for (Size group = 0; group < whole; group += LANES)
            reduce_tile(is_sum, f, first + group, line, column, group, LANES, y + column * groups + group);
        if (whole < groups)
            reduce_tile(is_sum, f, first + whole, line, column, whole, groups % LANES, y + column * groups + whole);
    }
}

// Depthwise convolutions, pooling and batch normalization. `origin` is the offset in x of the first window, which is
// negative if that starts in the padding.
void reduce_windows(const float *x, Size origin, const Layout *layout, const Border borders[2], const float *weights,
                    const float *bias, const Ending *ending, float *y) {
    const Filter f = {x,          weights,         bias,           layout->size, layout->step, borders[0],
                      borders[1], ending->rectify, ending->ceiling};
    Size chained = 0, done = 0;
    for (Size sample = 0; sample < f.size.samples; sample++) {
        for (Size line = 0; line < f.size.height; line++) {
            Size start = origin + sample * f.step.samples + line * f.step.height;
            weights ? reduce_line(1, &f, start, line, y + done) : reduce_line(0, &f, start, line, y + done);
            done += f.size.width * f.size.groups;
            if (done - chained < CHAINED_FLOATS) continue;
            run_chain(ending->chain, ending->length, chained, done);
            chained = done;
        }
    }
    run_chain(ending->chain, ending->length, chained, done);
}
