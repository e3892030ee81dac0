/**
 * Echoes settings that a client sent but that swarmd's specs cannot distinguish from absent ones, such as `"Window":
 * 0`. Tools like Ansible compare what they read with what they sent, so these are stored with the spec and returned.
 *
 * Invariant: an echo never reaches a task, and a response means the same with it as without it.
 * Whoever writes a spec can forge its echo, and an admin's client sends back what it reads, so an echo is decoded like a request.
 */
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import type { DockerEcho } from '../../../model/spec.ts';
import { decode, type Decoder } from '../go-json.ts';
import { hasFeature, type SwarmCalls } from '../request.ts';

type Members = Readonly<Record<string, unknown>>;

/** Whether the value is Go's zero value, or a struct of zero values. */
function isZero(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  return isObject(value)
    ? Object.values(value).every(isZero)
    : value === 0 || value === false || value === '';
}

/** The zero values of `sent` that `response` lacks, in the same structure; undefined if there are none. */
export function omittedZeros(sent: unknown, response: unknown): unknown {
  if (response === undefined) return isZero(sent) ? sent : undefined;
  if (Array.isArray(sent) && Array.isArray(response) && sent.length === response.length) {
    const items = sent.map((item, index) => omittedZeros(item, response[index]) ?? null);
    return items.some((item) => item !== null) ? items : undefined;
  }
  if (!isObject(sent) || !isObject(response)) return undefined;
  const members = Object.entries(sent)
    .map(([name, value]) => [name, omittedZeros(value, response[name])] as const)
    .filter(([, value]) => value !== undefined);
  return members.length === 0 ? undefined : Object.fromEntries(members);
}

/** Fills in the fields of `echo` that `response` lacks. */
export function filledIn<T>(response: T, echo: unknown): T {
  if (response === undefined) return echo as T;
  // If the lengths differ, the list has since been changed through swarmd's own API.
  if (Array.isArray(response) && Array.isArray(echo) && response.length === echo.length)
    return response.map((item: unknown, index) => filledIn(item, echo[index])) as T;
  if (!isObject(response) || !isObject(echo)) return response;
  const members = Object.entries(echo).map(([name, value]) => [name, filledIn(response[name], value)]);
  return { ...response, ...Object.fromEntries(members) };
}

/** Parses a spec's echo leniently, because a client of swarmd's own API may have stored anything there. */
export function echoOf({ dockerEcho = '{}' }: DockerEcho): Members {
  const echo = tryParseJson(dockerEcho);
  return isObject(echo) ? echo : {};
}

/** The fields of the echo that `decoder` knows; none if one has a wrong type. */
export function decodedEcho<T extends object>(decoder: Decoder<T>, { dockerEcho }: DockerEcho): Partial<T> {
  if (dockerEcho === undefined) return {};
  try {
    // In a list, null keeps the place of a struct without an echo. The decoder would drop it.
    const echo: unknown = JSON.parse(dockerEcho, (_key, value: unknown) => value ?? {});
    return decode(decoder, echo);
  } catch {
    return {};
  }
}

/** Replaces the spec's echo. Stores none while the cluster may have a 0.1.0 manager. */
export async function withEcho<T extends DockerEcho>(
  spec: T,
  echo: object,
  swarm: SwarmCalls,
  signal: AbortSignal,
): Promise<T> {
  const { dockerEcho: _former, ...rest } = spec;
  const dockerEcho = JSON.stringify(echo);
  if (dockerEcho === '{}') return rest as T;
  return ((await hasFeature(swarm, 'dockerEcho', signal)) ? { ...rest, dockerEcho } : rest) as T;
}
