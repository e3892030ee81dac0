/** Classifies what an engine reports of a registry, for which it has no codes. */

export type RegistryFailure =
  'busy' | 'denied' | 'platform' | 'missing' | 'invalid' | 'unreachable' | 'other';

/** Rate limits and server errors, as the classic and the containerd image store word them. */
const REGISTRY_BUSY =
  /too ?many ?requests|rate limit|rate exceeded|quota exceeded|bad gateway|service unavailable|gateway time-?out|internal server error|(?:status|status code|http):? (?:408|429|5\d\d)\b/;

const UNREACHABLE = [
  'no such host',
  'connection refused',
  'timeout',
  'deadline exceeded',
  'i/o',
  'unreachable',
  'tls',
  'eof',
  'connection reset',
  'server misbehaving',
  'temporary failure',
  'certificate',
  'proxyconnect',
  'awaiting headers',
];

/** @param text the engine's message about a pull or a lookup of `image`. */
export function registryFailure(image: string, text: string): RegistryFailure {
  // Ignore names and URLs: an image may be called "tls-proxy" or "forbidden".
  const isName = (word: string): boolean =>
    word.startsWith(`${image}:`) || word === image || /\/.{3}/.test(word);
  const lower = text
    .split(' ')
    .filter((word) => !isName(word))
    .join(' ')
    .toLowerCase();
  const has = (...words: string[]): boolean => words.some((word) => lower.includes(word));
  if (REGISTRY_BUSY.test(lower)) return 'busy';
  if (
    has('unauthorized', 'access denied', 'denied:', 'no basic auth', 'authentication required', 'forbidden')
  )
    return 'denied';
  if (has('no matching manifest', 'no match for platform')) return 'platform';
  if (has('manifest unknown', 'not found', 'does not exist', 'manifest for')) return 'missing';
  if (has('invalid reference', 'invalid repository')) return 'invalid';
  return has(...UNREACHABLE) ? 'unreachable' : 'other';
}
