/** Reads and writes the 64-bit integers of Docker's JSON, which `JSON.parse` alone would round. */
const { rawJSON } = JSON as unknown as { rawJSON(this: void, text: string): unknown };

/** A number that is no safe integer is opaque, and `JSON.stringify` writes it as it was. */
export function parseExactly(json: string, visit: (object: object) => void = () => {}): unknown {
  return JSON.parse(json, (_key: string, value: unknown, context?: { readonly source?: string }): unknown => {
    if (typeof value === 'number' && !Number.isSafeInteger(value))
      return rawJSON(context?.source ?? String(value));
    if (typeof value === 'object' && value !== null) visit(value);
    return value;
  });
}

/** An integer of up to 20 digits that is not safe becomes a bigint. */
export function parseWithBigInts(json: string): unknown {
  if (!/\d{16}/.test(json)) return JSON.parse(json);
  return JSON.parse(
    json,
    (_key: string, value: unknown, { source = '' }: { source?: string } = {}): unknown =>
      /^-?\d{16,20}$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value,
  );
}

/** A value that `JSON.stringify` writes as this number. */
export function exactNumber(value: bigint): unknown {
  return rawJSON(String(value));
}
