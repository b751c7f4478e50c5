// Decision trees. Several rows walk a tree side by side, without branches: a processor cannot predict which way a row
// goes, but it can overlap the loads of independent rows.
#include "vector.h"

enum { WALKERS = 8 };

// As formats/ops/trees.py defines them.
typedef struct {
    float threshold;
    unsigned left;
    unsigned short feature, missing_right;
    unsigned leaf;
} Node;

typedef struct {
    unsigned first, count;
} BitSet;

typedef struct {
    const Node *nodes;
    const BitSet *sets;
    const unsigned char *members;
} Forest;

// `codes` is x as category codes, with 2³² - 1 for a value that is none. It is read only if the forest has sets.
INLINE Size descend(Forest forest, Size index, const float *x, const unsigned *codes, int has_sets) {
    const Node *node = forest.nodes + index;
    float value = x[node->feature];
    unsigned is_greater = value > node->threshold, is_missing = __builtin_isnan(value);
    unsigned is_right = is_greater | (is_missing & node->missing_right);
    if (has_sets) {
        BitSet set = forest.sets[index];
        unsigned code = codes[node->feature];
        unsigned bit = (set.first + code) & -(unsigned)(code < set.count); // bit 0 is never set
        is_right |= ((unsigned)forest.members[bit / 8] >> bit % 8) & 1U;
    }
    return node->left + is_right;
}

INLINE void walk(Forest forest, Size root, Size depth, const float *x, const unsigned *codes, Size features,
                 int has_sets, Size reached[WALKERS]) {
    UNROLL for (int i = 0; i < WALKERS; i++) reached[i] = root;
    for (Size level = 0; level < depth; level++) {
        UNROLL for (int i = 0; i < WALKERS; i++) {
            reached[i] = descend(forest, reached[i], x + i * features, codes + i * features, has_sets);
        }
    }
}

// Adds each tree's leaves to `sums` (rows × outputs). `rows` is a multiple of WALKERS. Without sets, `codes` is x.
void sum_trees(const float *x, const unsigned *codes, Size rows, Size features, const int *roots, const int *depths,
               Size trees, const Node *nodes, const BitSet *sets, const unsigned char *members, const float *values,
               Size width, Size outputs, double *sums) {
    Forest forest = {nodes, sets, members};
    for (Size tree = 0; tree < trees; tree++) {
        double *group = sums + tree * width % outputs;
        for (Size row = 0; row < rows; row += WALKERS) {
            Size reached[WALKERS], start = row * features;
            if (sets)
                walk(forest, roots[tree], depths[tree], x + start, codes + start, features, 1, reached);
            else
                walk(forest, roots[tree], depths[tree], x + start, codes + start, features, 0, reached);
            UNROLL for (int i = 0; i < WALKERS; i++) {
                const float *leaf = values + nodes[reached[i]].leaf * width;
                double *sum = group + (row + i) * outputs;
                if (width == 1)
                    *sum += (double)*leaf;
                else
                    for (Size column = 0; column < width; column++)
                        sum[column] += (double)leaf[column];
            }
        }
    }
}
