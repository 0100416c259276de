// Linear layers and their activations, for SGD and DP-SGD.
#include "linear.h"

enum { LINES = 12 };   // of weights, that are sent errors through and updated while they are in the cache
enum { NOTHING, RELU, TANH, SIGMOID };
typedef struct { long inputs, outputs, weight, bias, after, moves, mask; } Dense;   // as in batched_mlp.py

// y = keep y + alpha x.
static void mix(long n, real keep, real *y, real alpha, const real *x) {
    long i = 0;
    for (; i + LANES <= n; i += LANES) AT(y + i) = keep * AT(y + i) + alpha * AT(x + i);
    for (; i < n; i++) y[i] = keep * y[i] + alpha * x[i];
}

static void pointwise(long kind, long B, long O, real *a) {
    if (kind == RELU) for (long i = 0; i < B * whole(O); i += LANES) AT(a + i) = WHERE_POSITIVE(AT(a + i), AT(a + i));
    else if (kind) FOR(b, B) for (real *v = a + b * whole(O); v < a + b * whole(O) + O; v++)
        *v = kind == TANH ? tanh(*v) : 1 / (1 + exp(-*v));
}

static void slope(long kind, long n, const real *out, real *d) {
    for (long i = 0; kind && i < n; i += LANES) {
        vector a = AT(out + i);
        if (kind == RELU) AT(d + i) = WHERE_POSITIVE(a, AT(d + i));
        else AT(d + i) *= kind == TANH ? 1 - a * a : a * (1 - a);
    }
}

// `top`, where a single logit z stands for the two logits (0, z).
static inline real top_or_binary(long K, const real *out, long label, real share, real *d) {
    if (K > 1) return top(K, out, label, share, d);
    real logits[2] = {0, out[0]}, errors[2] = {NAN, NAN}, loss = top(2, logits, label, share, errors);
    d[0] = errors[1];
    return loss;
}
