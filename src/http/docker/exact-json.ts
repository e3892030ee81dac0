/** Parses the engine's JSON for an edit. `JSON.parse` alone would round its 64-bit integers. */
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
