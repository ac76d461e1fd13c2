// Reads what a member serves at /metrics.

export class Metrics {
  constructor(text) {
    this.samples = new Map(); // by name: [labels as text, value]
    for (const [, name, labels, value] of text.matchAll(/^([a-z_]+)(?:\{(.*)\})? (\S+)$/gm)) {
      if (!this.samples.has(name)) this.samples.set(name, []);
      this.samples.get(name).push([labels ?? "", Number(value)]);
    }
    this.time = performance.now() / 1000;
  }

  // The sum of all samples whose labels match.
  sum(name, labels = /^/) {
    let sum = 0;
    for (const [text, value] of this.samples.get(name) ?? []) if (labels.test(text)) sum += value;
    return sum;
  }

  label(name, label) {
    const labels = this.samples.get(name)?.[0][0] ?? "";
    return labels.match(new RegExp(`${label}="([^"]*)"`))?.[1];
  }

  // Cumulated counts by upper bound.
  buckets(name, labels = /^/) {
    const counts = new Map();
    for (const [text, value] of this.samples.get(`${name}_bucket`) ?? []) {
      if (!labels.test(text)) continue;
      const bound = text.match(/le="([^"]*)"/)[1];
      const limit = bound === "+Inf" ? Infinity : Number(bound);
      counts.set(limit, (counts.get(limit) ?? 0) + value);
    }
    return counts;
  }
}

// How much a counter has grown per second between two readings.
export function rate(before, now, name, labels) {
  const growth = now.sum(name, labels) - before.sum(name, labels);
  return Math.max(0, growth) / (now.time - before.time);
}

// What a histogram has counted between two readings of some members: [before, now] of each.
export function growth(readings, name, labels) {
  const counts = new Map();
  for (const [before, now] of readings) {
    const old = before.buckets(name, labels);
    for (const [limit, count] of now.buckets(name, labels)) {
      counts.set(limit, (counts.get(limit) ?? 0) + Math.max(0, count - (old.get(limit) ?? 0)));
    }
  }
  return counts;
}

// The value that this share of the counted ones does not exceed, as Prometheus estimates it; null if there is none.
export function quantile(counts, share) {
  const limits = [...counts.keys()].sort((a, b) => a - b);
  const total = counts.get(Infinity) ?? 0;
  if (total === 0) return null;
  let [lower, below] = [0, 0];
  for (const limit of limits) {
    const count = counts.get(limit);
    if (count >= share * total) {
      return limit === Infinity ? lower : lower + ((limit - lower) * (share * total - below)) / (count - below);
    }
    [lower, below] = [limit, count];
  }
  return lower;
}
