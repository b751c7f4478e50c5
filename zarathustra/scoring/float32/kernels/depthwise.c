// Windows whose groups have one channel each and lie side by side in memory: a vector then spans 16 groups.
#include "product.h"

typedef struct {
    const float *weights, *bias; // terms × groups, and groups; with null weights, the result is the maximum
    Size rectify;
} Filter;

INLINE void reduce_window(const float *x, Axes size, Axes step, Filter filter, float *y) {
    for (Size group = 0; group < size.groups; group += LANES) {
        Size count = size.groups - group;
        Vector result = load(filter.weights ? filter.bias + group : x + group, count);
        for (Size line = 0, term = 0; line < size.kernel_height; line++) {
            for (Size column = 0; column < size.kernel_width; column++, term++) {
                Vector next = load(x + line * step.kernel_height + column * step.kernel_width + group, count);
                if (filter.weights) {
                    result = fused(next, load(filter.weights + term * size.groups + group, count), result);
                } else {
                    result = ((next > result) | (next != next)) ? next : result; // a NaN wins, and then stays
                }
            }
        }
        store(y + group, count, finish(result, filter.rectify));
    }
}

INLINE void reduce_windows(const float *x, Axes size, Axes step, Filter filter, float *y) {
    for (Size sample = 0; sample < size.samples; sample++)
        for (Size line = 0; line < size.height; line++)
            for (Size column = 0; column < size.width; column++, y += size.groups)
                reduce_window(x + sample * step.samples + line * step.height + column * step.width, size, step, filter,
                              y);
}

// A product with one output for each group: depthwise convolutions, average pooling and batch normalization.
__attribute__((nonnull)) void multiply_depthwise(const float *x, const Layout *layout, const float *weights,
                                                 const float *bias, Size rectify, float *y) {
    reduce_windows(x, layout->size, layout->step, (Filter){weights, bias, rectify}, y);
}

void find_maxima(const float *x, const Layout *layout, float *y) {
    reduce_windows(x, layout->size, layout->step, (Filter){0}, y);
}
