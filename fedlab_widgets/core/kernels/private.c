// DP-SGD on linear layers. The caller draws the samples and the noise, so they are those of the PyTorch path.
#include "layers.h"

enum { PASS = 64 };   // samples that go through the model at once

typedef struct { long L; const Dense *layers; const real *x; const long *y; real clip, *room; } Model;

// For each sample of x, how many samples its person has, and room for one person's gradient [P].
typedef struct { const long *sizes; long P; real *gradient; } Persons;

// Indices into x and y. Optional for each: a share of the loss, further errors [K] of the outputs and prices [classes]
// of their softmax, which all apply before clipping, and a weight that applies after it.
typedef struct { const long *rows; const real *share, *extra, *weights, *prices; } Samples;

static real *room_for(long L, const Dense *layers) {
    long values = whole(layers->inputs);
    FOR(l, L) values += whole(layers[l].outputs);
    return zeros(2 * PASS * values * sizeof(real));
}

// Not over whole vectors, because the padding of errors is not zero.
INLINE real squared_norm(long n, const real *a) {
    vector squares = {0};
    real sum = 0;
    long i = 0;
    for (; i + LANES <= n; i += LANES) squares += AT(a + i) * AT(a + i);
    for (; i < n; i++) sum += a[i] * a[i];
    UNROLLED(j, LANES) sum += squares[j];
    return sum;
}

// Turns the errors d of an unweighted cross-entropy, softmax - label, into those with `linear_penalty`.
static void add_prices(long K, long label, const real *prices, real *d) {
    if (K == 1) {
        real p = d[0] + label;
        d[0] += p * (1 - p) * (prices[1] - prices[0]);
        return;
    }
    real mean = prices[label];
    FOR(k, K) mean += d[k] * prices[k];
    FOR(k, K) d[k] += (d[k] + (k == label)) * (prices[k] - mean);
}

// g += the clipped gradients at w of B <= PASS samples from `first` on. Returns their summed loss.
static real add_pass(Model m, Samples s, long first, long B, real *w, real *g) {
    long L = m.L, I = m.layers->inputs, K = m.layers[L - 1].outputs;
    real *seen[L + 1], *errors[L + 1], *next = m.room, factor[PASS], squares[PASS] = {0}, loss = 0;
    FOR(l, L + 1) {
        long size = PASS * whole(l ? m.layers[l - 1].outputs : I);
        seen[l] = next, errors[l] = next + size, next += 2 * size;
    }
    const long *rows = s.rows + first;
    FOR(b, B) FOR(line, least(I / 16 + 1, 8)) __builtin_prefetch(m.x + rows[b] * I + 16 * line);
    FOR(b, B) memcpy(seen[0] + b * whole(I), m.x + rows[b] * I, I * sizeof(real));
    FOR(l, L) {
        Dense its = m.layers[l];
        forward(B, its.inputs, its.outputs, seen[l], w + its.weight, its.bias < 0 ? 0 : w + its.bias, seen[l + 1]);
        pointwise(its.after, B, its.outputs, seen[l + 1]);
    }
    FOR(b, B) {
        real *d = errors[L] + b * whole(K);
        loss += top_or_binary(K, seen[L] + b * whole(K), m.y[rows[b]], s.share ? s.share[first + b] : 1, d);
        if (s.prices) add_prices(K, m.y[rows[b]], s.prices + (first + b) * (K > 1 ? K : 2), d);
        if (s.extra) mix(K, 1, d, 1, s.extra + (first + b) * K);
    }
    for (long l = L - 1; l >= 0; l--) {   // the norms are those of `clipped_gradients.gradient_norms`
        Dense its = m.layers[l];
        long I = its.inputs, O = its.outputs;
        real *d = errors[l + 1];
        slope(its.after, B * whole(O), seen[l + 1], d);
        FOR(b, B) squares[b] += squared_norm(O, d + b * whole(O))
                                * (squared_norm(I, seen[l] + b * whole(I)) + (its.bias >= 0));
        if (!l) break;
        memset(errors[l], 0, B * whole(I) * sizeof(real));
        for (long o = 0; o < O; o += LINES)
            send_back(B, I, O, least(LINES, O - o), d + o, w + its.weight + o * I, errors[l]);
    }
    FOR(b, B) {
        real norm = sqrt(squares[b]);
        factor[b] = norm <= m.clip ? 1 : m.clip / norm;   // in this order, a norm of NaN cannot pass as a small one
        if (s.weights) factor[b] *= s.weights[first + b];
    }
    FOR(l, L) {
        Dense its = m.layers[l];
        long I = its.inputs, O = its.outputs;
        FOR(b, B) {
            real *d = errors[l + 1] + b * whole(O);
            for (long o = 0; o < O; o += LANES) AT(d + o) *= factor[b];
            if (its.bias >= 0) mix(O, 1, g + its.bias, 1, d);
        }
        for (long o = 0; o < O; o += LINES)
            add_gradient(B, I, O, least(LINES, O - o), errors[l + 1] + o, seen[l], 1, g + its.weight + o * I);
    }
    return loss;
}

static real add_clipped(Model m, Samples s, long first, long count, real *w, real *g) {
    real loss = 0;
    for (long b = 0; b < count; b += PASS) loss += add_pass(m, s, first + b, least(PASS, count - b), w, g);
    return loss;
}

// Like `add_clipped`, but as in `person_loop.py`. The samples of a person follow each other.
static real add_persons(Model m, Persons p, Samples s, long first, long count, real *w, real *g) {
    real loss = 0, clip = m.clip;
    m.clip = INFINITY;
    for (long at = first, size; at < first + count; at += size) {
        size = p.sizes[s.rows[at]];
        memset(p.gradient, 0, p.P * sizeof(real));
        loss += add_clipped(m, s, at, size, w, p.gradient) / size;
        double weight = 0;
        FOR(b, size) weight += s.weights ? s.weights[at + b] : 1;
        real norm = sqrt(squared_norm(p.P, p.gradient)), bound = clip * weight;
        mix(p.P, 1, g, (norm <= bound ? 1 : bound / norm) / size, p.gradient);
    }
    return loss;
}

// `PrivateKernel.person_sums`: w, total [C, P]; rows, weights [C, B]; prices [C, B, classes]; count, loss [C].
int person_sums(long L, const Dense *layers, const real *x, const long *y, double clip, long C, long B,
                const long *rows, const long *count, const real *weights, const real *prices, const long *sizes,
                long P, real *w, real *total, real *loss) {
    Model m = {L, layers, x, y, clip, room_for(L, layers)};
    Persons p = {sizes, P, zeros(P * sizeof(real))};
    if (!m.room || !p.gradient) return free(m.room), free(p.gradient), 1;
    Samples samples = {rows, 0, 0, weights, prices};
    FOR(i, C) loss[i] = add_persons(m, p, samples, i * B, count[i], w + i * P, total + i * P);
    free(m.room), free(p.gradient);
    return 0;
}

// `PrivateKernel.clipped_sum`: w, total [C, P]; rows, share, weights [C, B]; extra [C, B, K]; loss [C].
int clipped_sum(long L, const Dense *layers, const real *x, const long *y, double clip, long C, long B,
                const long *rows, const real *share, const real *extra, const real *weights, long P, real *w,
                real *total, real *loss) {
    Model m = {L, layers, x, y, clip, room_for(L, layers)};
    if (!m.room) return 1;
    FOR(i, C) {
        long count = B;
        while (count && !share[i * B + count - 1]) count--;
        loss[i] = add_clipped(m, (Samples){rows, share, extra, weights, 0}, i * B, count, w + i * P, total + i * P);
    }
    free(m.room);
    return 0;
}

// `PrivateKernel.steps`: client, count [S]; rows, weights [S, B]; normals [S, the coordinates in R ranges];
// prices [S, B, classes]; w, push [C, P]; deviation, size, loss [C].
int steps(long L, const Dense *layers, const real *x, const long *y, double clip, long S, long B, const long *client,
          const long *rows, const long *count, const real *weights, const real *prices, const real *normals, long R,
          const long (*ranges)[2], long P, real *w, const real *deviation, const real *size, double lr, double pull,
          const real *push, real *loss, const long *person_sizes) {
    Model m = {L, layers, x, y, clip, room_for(L, layers)};
    real *g = zeros(2 * whole(P) * sizeof(real));
    if (!m.room || !g) return free(m.room), free(g), 1;
    Persons p = {person_sizes, P, g + whole(P)};
    Samples samples = {rows, 0, 0, weights, prices};
    FOR(s, S) {
        long i = client[s];
        memset(g, 0, P * sizeof(real));
        if (person_sizes) loss[i] += add_persons(m, p, samples, s * B, count[s], w + i * P, g) / size[i];
        else loss[i] += add_clipped(m, samples, s * B, count[s], w + i * P, g) / size[i];
        FOR(r, R) {
            long n = ranges[r][1] - ranges[r][0];
            mix(n, 1, g + ranges[r][0], deviation[i], normals);
            normals += n;
        }
        mix(P, 1 - lr * pull, w + i * P, -lr / size[i], g);
        if (push) mix(P, 1, w + i * P, -lr, push + i * P);
    }
    free(m.room), free(g);
    return 0;
}
