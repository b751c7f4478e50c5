// The time loop of LSTM and GRU layers. ops.build_lstm and ops.build_gru define the arithmetic.
#include "activations.h"
#include "product.h"

enum { LSTM_GATES = 4 };

// The inputs of `chunk` positions are projected at once. The result has room for `rows` positions.
typedef struct {
    Size samples, length, features, size, gates, chunk, rows;
} Shape;

INLINE Vector add_gate(const float *given, const float *recalled, Size offset, Size count) {
    return flush(load(given + offset, count) + load(recalled + offset, count));
}

// Updates one sample's state and cell from the projections of its input and of its state.
INLINE void update(const float *given, const float *recalled, Size size, Size gates, float *state, float *cell,
                   float *y) {
    for (Size i = 0, left = size; left > 0; i += LANES, left -= LANES) {
        Vector first = sigmoid(add_gate(given, recalled, i, left));
        Vector keep = sigmoid(add_gate(given, recalled, size + i, left)), next;
        if (gates == LSTM_GATES) {
            Vector new = apply(TANH, add_gate(given, recalled, 2 * size + i, left));
            Vector memory = flush(keep * load(cell + i, left) + first * new);
            store(cell + i, left, memory);
            next = flush(sigmoid(add_gate(given, recalled, 3 * size + i, left)) * apply(TANH, memory));
        } else {
            Vector sum = load(given + 2 * size + i, left) + first * load(recalled + 2 * size + i, left);
            next = flush((1 - keep) * apply(TANH, flush(sum)) + keep * load(state + i, left));
        }
        store(state + i, left, next);
        store(y + i, left, next);
    }
}

// x is samples × length × features, and y is samples × rows × size. `state` holds the hidden states and then the
// cells, each samples × size: the initial ones before the call, and the last ones after it. `workspace` has
// (1 + chunk) × samples × gates × size floats.
void recur(const float *x, const Shape *shape, const float *input_panels, const float *input_bias,
           const float *state_panels, const float *state_bias, float *state, float *workspace, float *y) {
    Size samples = shape->samples, length = shape->length, features = shape->features, size = shape->size;
    Size width = shape->gates * size, rows = shape->rows;
    float *recalled = workspace, *given = workspace + samples * width, *cell = state + samples * size;
    Layout states = describe_matrix(samples, size, size);
    for (Size position = 0; position < length; position++) {
        if (position % shape->chunk == 0) {
            Layout inputs = describe_matrix(samples, length * features, features);
            inputs.size.height = min(shape->chunk, length - position);
            inputs.step.height = features;
            multiply(x + position * features, &inputs, (Packed){input_panels, features, width},
                     describe_target(input_bias, given, width, FLUSH));
        }
        multiply(state, &states, (Packed){state_panels, size, width},
                 describe_target(state_bias, recalled, width, FLUSH));
        for (Size sample = 0; sample < samples; sample++)
            update(given + (position % shape->chunk * samples + sample) * width, recalled + sample * width, size,
                   shape->gates, state + sample * size, cell + sample * size, y + (sample * rows + position) * size);
    }
}
