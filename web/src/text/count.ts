/** `1,234,567`. `Intl.NumberFormat` would delay the first events, since browsers load its data slowly. */
export function formatCount(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** `1 event`, `1,234 events`. */
export function formatCounted(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** `1,234`, `12.3k`, `4.5M`. */
export function formatShortCount(count: number): string {
  if (count < 10_000) return formatCount(Math.round(count));
  const [size, unit] = count < 1e6 ? [count / 1e3, "k"] : [count / 1e6, "M"];
  return `${size < 100 ? size.toFixed(1) : Math.round(size)}${unit}`;
}
