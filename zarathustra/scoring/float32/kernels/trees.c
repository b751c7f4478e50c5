// Decision trees. A CPU cannot predict which way a row goes, so neither of the two kernels branches on it.
#include "vector.h"

// Walking: several rows descend a tree side by side, so that their loads overlap. This works for any forest.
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
            // Keeps the rows in scalar registers. Clang would use AVX-512's gathers, which take three times as long.
            __asm__("" : "+r"(reached[i]));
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

// Scanning: a block of rows takes every test of a tree with vector instructions. trees.py prepares the tables.
enum { BLOCK = 32, LEAF_LANES = 8 };
enum { CODES = 30, MISSING = 1U << (unsigned)CODES }; // a mask has a bit for each category code, and one for NaN
enum { MISSING_LEFT, MISSING_RIGHT, CATEGORIES, TABLE, BIT_SET, ENCODINGS };

#ifdef __AVX512F__ // one instruction selects from a register of floats, which beats a load for each row
enum { MAX_SHUFFLED_LEAVES = 256, SHUFFLED = 16 };
#elif defined __AVX2__
enum { MAX_SHUFFLED_LEAVES = 32, SHUFFLED = 8 };
#else
enum { MAX_SHUFFLED_LEAVES = 0, SHUFFLED = 16 };
#endif

typedef int Keys __attribute__((ext_vector_type(BLOCK), aligned(4)));
typedef float Floats __attribute__((ext_vector_type(BLOCK), aligned(4)));
typedef double Sums __attribute__((ext_vector_type(LANES), aligned(8)));
typedef float Leaf __attribute__((ext_vector_type(LEAF_LANES), aligned(4)));
typedef double LeafSum __attribute__((ext_vector_type(LEAF_LANES), aligned(8)));

// Larger sets of categories share a TABLE, which has a bit for each set. From `start` on, it has the keys of `codes`
// categories, then that of all other numbers, and that of NaN, each `step` after the last.
// A BIT_SET is one set, which begins at byte `start` of the forest's members. Its key is 1 for a member, and 2 for NaN.
typedef struct {
    int feature, encoding, start, step, codes;
} Column;

// A row goes right if (its key in `column` & mask) > threshold. The children's leftmost leaves are `left` and
// `left` + `jump`.
typedef struct {
    int column, mask, threshold, left, jump;
} Split;

typedef struct {
    int splits, leftmost, first_leaf, leaves;
} Tree;

// `stride` is the number of sums for a row and a group: 1, or `width` rounded up to LEAF_LANES.
typedef struct {
    Size features, columns, trees, is_oblivious, groups, width, stride;
} Scan;

// Returns a set's bits, or at least MISSING if it does not fit a mask.
INLINE unsigned read_mask(BitSet set, const unsigned char *members) {
    if (set.count > 32) return MISSING;
    unsigned mask = 0;
    for (unsigned bit = 0; bit < set.count; bit += 8)
        mask |= (unsigned)members[(set.first + bit) / 8] << bit;
    return mask;
}

INLINE int are_equal(BitSet a, BitSet b, const unsigned char *members) {
    for (unsigned bit = 0; a.count == b.count && bit < a.count; bit += 8)
        if (members[(a.first + bit) / 8] != members[(b.first + bit) / 8]) return 0;
    return a.count == b.count;
}

// Converts a forest's `total` splits, and finds each node's leftmost leaf. Until trees.py numbers the columns, `column`
// is feature · ENCODINGS + encoding. Until then, a TABLE's split has `missing_right` as its mask, and as its threshold
// a node with its set. That node is the same throughout a level of an oblivious tree.
void list_splits(const Node *nodes, Size count, const BitSet *sets, const unsigned char *members, int *leftmost,
                 Split *splits, Size total) {
    for (Size index = count - 1, owner = index; index >= 0; index--) {
        Node node = nodes[index];
        leftmost[index] = node.left == index ? (int)node.leaf : leftmost[node.left];
        if (node.left == index) continue;
        int magnitude = __builtin_bit_cast(int, __builtin_fabsf(node.threshold));
        Split *split = splits + --total;
        *split = (Split){node.feature * ENCODINGS + node.missing_right, -1, node.threshold < 0 ? -magnitude : magnitude,
                         leftmost[node.left], leftmost[node.left + 1] - leftmost[node.left]};
        if (!sets || !sets[index].count) continue; // an empty set has an infinite threshold
        unsigned mask = read_mask(sets[index], members);
        int is_small = mask < MISSING;
        if (!is_small && !are_equal(sets[index], sets[owner], members)) owner = index;
        split->column = node.feature * ENCODINGS + (is_small ? CATEGORIES : TABLE);
        split->mask = is_small ? (int)mask + node.missing_right * MISSING : node.missing_right;
        split->threshold = is_small ? 0 : (int)owner;
    }
}

enum { TABLE_SETS = 31, SET_LENGTHS = 17 }; // the bits of a positive key; the bit lengths of a set's size in bytes

// `column` is as in a Split, and finally -1 if the table is not built.
typedef struct {
    int column, sets, codes, start;
} Table;

// Gives each of the splits `at` a slot: its table · TABLE_SETS + its bit. A feature's sets of similar lengths share a
// table. Otherwise they keep their order, so that a key is used while it is cached. This is a counting sort, with
// `next` (features × SET_LENGTHS) as workspace. `next` and `tables` must be zero. Returns the number of tables.
Size assign_slots(const Split *splits, const Size *at, Size count, const BitSet *sets, Size features, int *next,
                  int *slots, Table *tables) {
    for (Size i = 0; i < count; i++) {
        Split split = splits[at[i]];
        slots[i] = split.column / ENCODINGS * SET_LENGTHS + 32 - __builtin_clz(sets[split.threshold].count / 8);
        next[slots[i]]++;
    }
    int total = 0;
    for (int *own = next; own < next + features * SET_LENGTHS; own += SET_LENGTHS) {
        for (int length = 0; length < SET_LENGTHS; length++)
            total += own[length], own[length] = total - own[length];
        total = (total + TABLE_SETS - 1) / TABLE_SETS * TABLE_SETS;
    }
    for (Size i = 0; i < count; i++) {
        slots[i] = next[slots[i]]++;
        Table *table = tables + slots[i] / TABLE_SETS;
        int codes = (int)sets[splits[at[i]].threshold].count;
        *table = (Table){splits[at[i]].column, table->sets + 1, codes > table->codes ? codes : table->codes, 0};
    }
    return total / TABLE_SETS;
}

// Sets each split's bit in its table's keys for all that goes right, and makes the split test that bit.
void fill_tables(Split *splits, const Size *at, Size count, const BitSet *sets, const unsigned char *members,
                 const int *slots, const Table *tables, int *keys) {
    typedef int Octet __attribute__((ext_vector_type(8), aligned(4)));
    const Octet bits = {1, 2, 4, 8, 16, 32, 64, 128};
    for (Size i = 0; i < count; i++) {
        Table table = tables[slots[i] / TABLE_SETS];
        if (table.column < 0) continue;
        Split *split = splits + at[i];
        BitSet set = sets[split->threshold];
        int mask = (int)(1U << (unsigned)slots[i] % TABLE_SETS);
        for (unsigned bit = 0; bit < set.count; bit += 8)
            *(Octet *)(keys + table.start + bit) |= ((bits & members[(set.first + bit) / 8]) != 0) & mask;
        keys[table.start + table.codes + 1] += split->mask * mask;
        split->column = table.column, split->mask = mask, split->threshold = 0;
    }
}

INLINE void read_table(Floats x, Column column, const int *tables, int *keys) {
    Keys code = __builtin_convertvector(x >= 0 && x < (float)column.codes ? x : (Floats)0, Keys);
    Keys is_missing = x != x; // NOLINT(misc-redundant-expression)
    *(Keys *)keys = (__builtin_convertvector(code, Floats) == x ? code : column.codes - is_missing) * column.step;
#pragma clang loop vectorize(disable) unroll_count(8)
    for (int row = 0; row < BLOCK; row++)
        keys[row] = (tables + column.start)[keys[row]];
}

INLINE void read_set(Floats x, Column column, const unsigned char *members, int *keys) {
    Keys code = __builtin_convertvector(x >= 0 && x < (float)column.codes ? x : (Floats)0, Keys);
    Keys is_missing = x != x; // NOLINT(misc-redundant-expression)
    *(Keys *)keys = code >> 3;
#pragma clang loop vectorize(disable) unroll_count(8)
    for (int row = 0; row < BLOCK; row++)
        keys[row] = (members + column.start)[keys[row]];
    *(Keys *)keys = __builtin_convertvector(code, Floats) == x ? *(Keys *)keys >> (code & 7) & 1 : is_missing & 2;
}

// Returns integers that are ordered as the numbers are, or for CATEGORIES the bit of each number's category.
INLINE Keys encode(Floats x, int encoding) {
    Keys is_missing = x != x; // NOLINT(misc-redundant-expression)
    if (encoding == CATEGORIES) {
        Keys code = __builtin_convertvector(x >= 0 && x < CODES ? x : (Floats)0, Keys);
        Keys bit = __builtin_convertvector(code, Floats) == x ? (Keys)1 << code : (Keys)0;
        return is_missing ? (Keys)MISSING : bit;
    }
    Keys magnitude = (Keys)x & __INT_MAX__;
    Keys missing = encoding == MISSING_RIGHT ? __INT_MAX__ : -__INT_MAX__;
    return is_missing ? missing : (Keys)x < 0 ? -magnitude : magnitude;
}

// Returns each row's leaf. A comparison of vectors is -1 where it is true.
INLINE Keys find_leaves(Tree tree, const Split *splits, const Keys *keys, Size is_oblivious) {
    if (is_oblivious) {
        Keys path = 0; // an oblivious tree has one split for each level, which gives one bit of the leaf's position
        for (const Split *split = splits; split < splits + tree.splits; split++)
            path += path - ((keys[split->column] & split->mask) > split->threshold);
        return tree.leftmost + path;
    }
    Keys leaves = tree.leftmost; // each row holds the leftmost leaf below the node that it has reached
    for (const Split *split = splits; split < splits + tree.splits; split++) {
        Keys is_right = (keys[split->column] & split->mask) > split->threshold;
        leaves += (is_right && leaves == split->left) & split->jump;
    }
    return leaves;
}

// Returns the lanes of x at `indices` modulo SHUFFLED.
INLINE Vector shuffle(Vector x, Integers indices) {
#ifdef __AVX512VL__ // clang does not find this instruction by itself
    return __builtin_ia32_permvarsf512(x, indices);
#elif defined __AVX2__ && !defined __AVX512F__
    x.hi = __builtin_ia32_permvarsf256(x.lo, indices.hi);
    x.lo = __builtin_ia32_permvarsf256(x.lo, indices.lo);
    return x;
#else
    return __builtin_shufflevector(x, indices);
#endif
}

// Returns the values of a tree's leaves. Reads up to LANES - 1 floats beyond its last leaf.
INLINE Vector shuffle_leaves(Tree tree, Integers leaves, const float *values) {
    leaves -= tree.first_leaf;
    Vector found = shuffle(*(const Vector *)(values + tree.first_leaf), leaves);
    SCALAR for (int start = SHUFFLED; start < tree.leaves; start += SHUFFLED) {
        Vector part = *(const Vector *)(values + tree.first_leaf + start);
        found = leaves >= start ? shuffle(part, leaves) : found;
    }
    return found;
}

// Reads up to LEAF_LANES - 1 floats beyond a wide leaf, and adds them to sums that nothing uses.
INLINE void add_leaves(Tree tree, Keys leaves, Size rows, const float *restrict values, Scan scan,
                       double *restrict sums) {
    union {
        Keys all;
        Integers parts[BLOCK / LANES];
        int rows[BLOCK];
    } indices = {leaves};
    if (scan.width == 1 && tree.leaves <= MAX_SHUFFLED_LEAVES) {
        UNROLL for (int part = 0; part < BLOCK / LANES; part++)((Sums *)sums)[part] +=
            __builtin_convertvector(shuffle_leaves(tree, indices.parts[part], values), Sums);
        return;
    }
    if (scan.width == 1) {
        UNROLL for (int row = 0; row < BLOCK; row++) sums[row] += (double)values[(unsigned)leaves[row]];
        return;
    }
    for (Size column = 0; column < scan.width; column += LEAF_LANES) {
        for (Size row = 0; row < rows; row++) {
            Leaf leaf = *(const Leaf *)(values + indices.rows[row] * scan.width + column);
            *(LeafSum *)(sums + row * scan.stride + column) += __builtin_convertvector(leaf, LeafSum);
        }
    }
}

// Like store_sums, for LANES rows of leaves with one value.
INLINE void store_columns(double *sums, Size groups, float *y) {
    for (Size group = 0; group < groups; group++, sums += BLOCK) {
        Vector rounded = flush(__builtin_convertvector(*(Sums *)sums, Vector));
        *(Sums *)sums = 0;
        UNROLL for (int row = 0; row < LANES; row++) y[row * groups + group] = rounded[row];
    }
}

// Rounds the sums (groups × BLOCK × stride) into y (rows × groups × width), and resets them to zero.
INLINE void store_sums(double *sums, Size rows, Scan scan, float *y) {
    Size row = 0;
    for (; scan.width == 1 && row + LANES <= rows; row += LANES, y += LANES * scan.groups)
        store_columns(sums + row, scan.groups, y);
    for (; row < rows; row++) {
        for (Size group = 0; group < scan.groups; group++) {
            double *sum = sums + (group * BLOCK + row) * scan.stride;
            for (Size column = 0; column < scan.width; column++) {
                float rounded = (float)sum[column];
                *y++ = __builtin_fabsf(rounded) < TINY ? 0 : rounded;
                sum[column] = 0;
            }
        }
    }
}

// `keys` and `sums` are workspace for one block.
void scan_trees(const float *x, Size rows, const Scan *shape, const Column *columns, const Tree *trees,
                const Split *splits, const int *tables, const unsigned char *members, const float *values, Keys *keys,
                double *sums, float *y) {
    Scan scan = *shape;
    for (Size i = 0; i < BLOCK * scan.groups * scan.stride; i += LANES)
        *(Sums *)(sums + i) = 0;
    for (Size first = 0; first < rows; first += BLOCK) {
        Size count = min(BLOCK, rows - first);
        float numbers[BLOCK];
        *(Floats *)numbers = 0;
        for (Size column = 0, feature = -1; column < scan.columns; column++) {
            if (feature != columns[column].feature) {
                feature = columns[column].feature;
#pragma clang loop vectorize(disable) unroll_count(8)
                for (Size row = 0; row < count; row++)
                    numbers[row] = x[(first + row) * scan.features + feature];
            }
            if (columns[column].encoding == TABLE)
                read_table(*(Floats *)numbers, columns[column], tables, (int *)(keys + column));
            else if (columns[column].encoding == BIT_SET)
                read_set(*(Floats *)numbers, columns[column], members, (int *)(keys + column));
            else
                keys[column] = encode(*(Floats *)numbers, columns[column].encoding);
        }
        const Split *next = splits;
        for (Size tree = 0, group = 0; tree < scan.trees; tree++) {
            Keys leaves = find_leaves(trees[tree], next, keys, scan.is_oblivious);
            add_leaves(trees[tree], leaves, count, values, scan, sums + group * BLOCK * scan.stride);
            next += trees[tree].splits;
            group = group + 1 < scan.groups ? group + 1 : 0;
        }
        store_sums(sums, count, scan, y + first * scan.groups * scan.width);
    }
}
