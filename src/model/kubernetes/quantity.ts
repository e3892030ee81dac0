/** Quantities such as `500m` and `1Gi`, in the canonical form in which Kubernetes returns and compares them. */

const QUANTITY =
  /^([-+]?)(?=\.?\d)(\d{0,40})(?:\.(\d{0,40}))?(?:([KMGTPE])i|[eE]([-+]?\d{1,2})|([numkMGTPE]))?$/;
/** From 10^-9, by factors of 1,000. */
const DECIMAL = ['n', 'u', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E'];
const BINARY = ['', 'Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei'];
const NANO = 10n ** 9n;

interface Quantity {
  /** Rounded away from zero. */
  readonly nanos: bigint;
  readonly notation: 'binary' | 'decimal' | 'exponent';
}

export function parseQuantity(text: string): Quantity | null {
  const match = QUANTITY.exec(text.trim());
  if (match === null) return null;
  const [, sign, whole = '', fraction = '', binary, exponent, suffix = ''] = match;
  const digits = BigInt(whole + fraction) * 1024n ** BigInt(Math.max(0, BINARY.indexOf(`${binary}i`)));
  const power = DECIMAL.indexOf(suffix) * 3 + Number(exponent ?? 0) - fraction.length;
  const scale = 10n ** BigInt(Math.abs(power));
  const nanos = power >= 0 ? digits * scale : (digits + scale - 1n) / scale;
  const notation = binary !== undefined ? 'binary' : exponent !== undefined ? 'exponent' : 'decimal';
  return { nanos: sign === '-' ? -nanos : nanos, notation };
}

/** A whole number with the largest suffix of the given notation: `0.5` is `500m`. Null if it is no quantity. */
export function canonicalQuantity(text: string): string | null {
  const quantity = parseQuantity(text);
  if (quantity === null) return null;
  const { nanos, notation } = quantity;
  if (nanos === 0n) return '0';
  const isBinary = notation === 'binary' && nanos % NANO === 0n && nanos >= 1024n * NANO;
  const [base, suffixes] = isBinary ? [1024n, BINARY] : [1000n, DECIMAL];
  let [number, steps] = [isBinary ? nanos / NANO : nanos, 0];
  for (; number % base === 0n && steps < suffixes.length - 1; steps++) number /= base;
  if (notation !== 'exponent' || steps === 3) return `${number}${suffixes[steps]}`;
  return `${number}e${steps * 3 - 9}`;
}
