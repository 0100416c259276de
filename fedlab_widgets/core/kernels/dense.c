// Steps of SGD on linear layers, after any convolutions: client after client, so that its weights stay in the cache.
#include "layers.h"

typedef struct {   // as in batched_mlp.py; the functions are those of conv_block.c
    int (*forward)(long, real *, real *, real *, real *, real *);
    int (*backward)(long, real *, real *, real *, real *, real *, double, real *, real *, real *, long);
    long inputs, outputs, channels, filters, weight, weights, bias;
} Block;

// below = d weight, and into += alpha d^T x; `into` may be `weight`.
int backward(long B, long I, long O, real *x, real *weight, real *d, double alpha, real *into, real *below) {
    memset(below, 0, sizeof(real) * B * whole(I));
    for (long o = 0; o < O; o += LINES) {
        send_back(B, I, O, least(LINES, O - o), d + o, weight + o * I, below);
        add_gradient(B, I, O, least(LINES, O - o), d + o, x, alpha, into + o * I);
    }
    return 0;
}

// One client's rows [P], and the rule of `fused_sgd.step`. The gradient is added between `before` and `after`.
typedef struct { real *w, *push, *speed, lr, pull, momentum; } Client;

static void before(Client c, long at, long n) {
    if (c.speed) {
        mix(n, c.momentum, c.speed + at, c.pull, c.w + at);
        if (c.push) mix(n, 1, c.speed + at, 1, c.push + at);
    } else if (c.push) mix(n, 1 - c.lr * c.pull, c.w + at, -c.lr, c.push + at);
    else if (c.pull) mix(n, 1 - c.lr * c.pull, c.w + at, 0, c.w + at);
}

static void after(Client c, long at, long n) {
    if (c.speed) mix(n, 1, c.w + at, -c.lr, c.speed + at);
}

// Dropout: a [B, whole(n)] *= mask [B, n].
static void drop(long B, long n, real *a, const real *mask) {
    for (long b = 0; b < B; b++, a += whole(n), mask += n) {
        long i = 0;
        for (; i + LANES <= n; i += LANES) AT(a + i) *= AT(mask + i);
        for (; i < n; i++) a[i] *= mask[i];
    }
}

// A layer's step, from its inputs x and errors d; below, if any, gets the errors of x.
static void descend(Client c, Dense l, long B, real *x, real *d, real *below) {
    long I = l.inputs, O = l.outputs;
    real *into = c.speed ? c.speed : c.w, alpha = c.speed ? 1 : -c.lr;
    if (below) memset(below, 0, sizeof(real) * B * whole(I));
    for (long o = 0; o < O; o += LINES) {
        long n = least(LINES, O - o), at = l.weight + o * I;
        if (below) send_back(B, I, O, n, d + o, c.w + at, below);
        before(c, at, n * I);
        if (l.moves) add_gradient(B, I, O, n, d + o, x, alpha, into + at);
        after(c, at, n * I);
    }
    if (l.bias < 0) return;
    before(c, l.bias, O);
    FOR(b, B - 1) mix(O, 1, d, 1, d + (b + 1) * whole(O));
    if (l.moves) mix(O, 1, into + l.bias, alpha, d);
    after(c, l.bias, O);
}

// to [n, m] = from [m, n] transposed: images are channels-last in the blocks, and channels-first outside them.
static void transpose(long m, long n, real *to, const real *from) {
    if (m == 1) memcpy(to, from, n * sizeof(real));
    else FOR(i, m) FOR(j, n) to[j * m + i] = from[i * n + j];
}

// The inputs x [B, inputs] of a block are followed by their errors and by the winners of the previous block's pools.
// Then come the same three of the next block.
static int blocks_forward(Client c, long N, const Block *k, long B, real *x, real *features) {
    real *out = x + 3 * B * k->inputs;
    if (k->forward(B, x, c.w + k->weight, k->bias < 0 ? 0 : c.w + k->bias, out, out + 2 * B * k->outputs)) return 1;
    if (N > 1) return blocks_forward(c, N - 1, k + 1, B, out, features);
    FOR(b, B) transpose(k->outputs / k->filters, k->filters, features + b * whole(k->outputs), out + b * k->outputs);
    return 0;
}

// The step of N blocks, from the errors of the features. `old` has room for the weights of any of them.
static int blocks_descend(Client c, long N, const Block *k, long B, real *x, real *errors, real *below, real *old) {
    real *out = x + 3 * B * k->inputs, *d = out + B * k->outputs, *into = c.speed ? c.speed : c.w;
    if (N == 1) FOR(b, B) transpose(k->filters, k->outputs / k->filters, d + b * k->outputs, errors + b * whole(k->outputs));
    else if (blocks_descend(c, N - 1, k + 1, B, out, errors, d, old)) return 1;
    long biases = k->bias < 0 ? 0 : k->filters;
    memcpy(old, c.w + k->weight, k->weights * sizeof(real));
    before(c, k->weight, k->weights), before(c, k->bias, biases);
    if (k->backward(B, x, old, out, d + B * k->outputs, d, c.speed ? 1 : -c.lr, into + k->weight,
                    biases ? into + k->bias : 0, below, 0)) return 1;
    after(c, k->weight, k->weights), after(c, k->bias, biases);
    return 0;
}

// `fused_sgd.steps` with N blocks and L layers: w, push, speed [C, P]; rows, share [T, C, batch]; alive [T, C];
// masks as from `Stack.masks`, of M masked inputs in all.
int steps(long L, const Dense *layers, long T, long C, long batch, long P, real *w, const real *x, const long *y,
          const long *rows, const real *share, const real *alive, double lr, double pull, real *push, real *speed,
          double momentum, real *taken, real *loss, const real *masks, long M, long N, const Block *blocks) {
    long I = N ? blocks->inputs : layers->inputs, K = layers[L - 1].outputs, at[L + 2], values = N ? I : 0, weights = 0;
    FOR(n, N) values += blocks[n].outputs, weights += blocks[n].weights;
    at[0] = 0, at[1] = batch * whole(layers->inputs);
    FOR(l, L) at[l + 2] = at[l + 1] + batch * whole(layers[l].outputs);
    real *seen = zeros((2 * at[L + 1] + 3 * batch * values + weights) * sizeof(real));
    if (!seen) return 1;
    real *errors = seen + at[L + 1], *images = errors + at[L + 1], *old = images + 3 * batch * values;
    FOR(i, C) FOR(t, T) {
        if (!alive[t * C + i]) continue;
        Client c = {w + i * P, push ? push + i * P : 0, speed ? speed + i * P : 0, lr, pull, momentum};
        long first = (t * C + i) * batch, B = batch;
        while (B > 1 && !share[first + B - 1]) B--;
        FOR(b, B) FOR(line, least(I / 16 + 1, 8)) __builtin_prefetch(x + rows[first + b] * I + 16 * line);
        if (N) FOR(b, B) transpose(blocks->channels, I / blocks->channels, images + b * I, x + rows[first + b] * I);
        else FOR(b, B) memcpy(seen + b * whole(I), x + rows[first + b] * I, I * sizeof(real));
        if (N && blocks_forward(c, N, blocks, B, images, seen)) return free(seen), 1;
        FOR(l, L) {
            Dense its = layers[l];
            if (its.mask >= 0) drop(B, its.inputs, seen + at[l], masks + first * M + batch * its.mask);
            forward(B, its.inputs, its.outputs, seen + at[l], c.w + its.weight, its.bias < 0 ? 0 : c.w + its.bias,
                    seen + at[l + 1]);
            pointwise(its.after, B, its.outputs, seen + at[l + 1]);
        }
        real sum = 0;
        FOR(b, B) sum += top_or_binary(K, seen + at[L] + b * whole(K), y[rows[first + b]], share[first + b],
                                       errors + at[L] + b * whole(K));
        loss[i] += sum, taken[i] += 1;
        for (long l = L - 1; l >= 0; l--) {
            slope(layers[l].after, B * whole(layers[l].outputs), seen + at[l + 1], errors + at[l + 1]);
            descend(c, layers[l], B, seen + at[l], errors + at[l + 1], l || N ? errors + at[l] : 0);
            if ((l || N) && layers[l].mask >= 0)
                drop(B, layers[l].inputs, errors + at[l], masks + first * M + batch * layers[l].mask);
        }
        if (N && blocks_descend(c, N, blocks, B, images, errors, 0, old)) return free(seen), 1;
    }
    free(seen);
    return 0;
}
