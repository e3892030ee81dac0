/**
 * Returns 64-bit integers exactly. A spec has only JavaScript's numbers, so the decoders narrow a larger value, and the
 * echo keeps its digits (ADR 155).
 *
 * Invariant: a value is shown only if it narrows to what the spec has, so a forged echo changes no setting.
 */
import { exactNumber } from '../exact-json.ts';
import { decode, decodeBody, type Decoder, LARGE_MIN, list, map, struct, text } from '../go-json.ts';

/** The digits, by the path of their field. The items of a list share one path. */
export type LargeIntegers = Readonly<Record<string, readonly string[]>>;

export const largeEcho = struct('echo', { Large: map(list(text)) });

/** More than a container has ulimits. */
const VALUES_PER_FIELD_MAX = 32;

/** The integers of a request that its decoder narrows. `prefix` is the body's path in a response. */
export function largeIntegersOf(decoder: Decoder<object>, body: Buffer, prefix = ''): LargeIntegers {
  const found: Record<string, string[]> = {};
  decodeBody(decoder, body, (value, field) => {
    if (!Number.isSafeInteger(Number(value))) (found[prefix + field] ??= []).push(String(value));
  });
  return found;
}

/** The response with the integers as they were sent. It is fit only for `JSON.stringify`. */
export function widened<T extends object>(decoder: Decoder<T>, response: T, large?: LargeIntegers): object {
  if (large === undefined) return response;
  return decode(decoder, response, (stored, field, type) => {
    if (Math.abs(Number(stored)) < LARGE_MIN) return undefined;
    const exact = (large[field] ?? [])
      .slice(0, VALUES_PER_FIELD_MAX)
      .filter((digits) => /^-?\d{1,20}$/.test(digits))
      .map(BigInt)
      // A counter has been lower in earlier tasks, and `swarmd service update --force` raises it.
      .map((sent) => (type.isCounter ? sent + stored - BigInt(type.narrow(sent)) : sent))
      .find((value) => type.includes(value) && type.narrow(value) === Number(stored));
    return exact === undefined ? undefined : exactNumber(exact);
  });
}
