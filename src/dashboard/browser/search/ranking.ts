/** Finds and ranks what the search offers. */
import type { Severity } from '../../../model/summary/api.ts';

/** In the order that decides between equal matches. */
const KINDS = [
  'page',
  'stack',
  'service',
  'job',
  'node',
  'route',
  'certificate',
  'network',
  'volume',
  'config',
  'secret',
  'token',
  'task',
] as const;
export type Kind = (typeof KINDS)[number];

/** Shorter text would match ids by chance. */
const ID_PREFIX_MIN = 4;
const SCORES = {
  exact: 100,
  lastPart: 80,
  id: 70,
  prefix: 60,
  partPrefix: 50,
  inside: 30,
  kind: 25,
  detail: 15,
};
/** A service has many tasks, whose names would crowd out everything else. */
const TASK_PENALTY = 35;

export interface Entry {
  readonly kind: Kind;
  readonly name: string;
  readonly id?: string;
  /** Shown beside the name, and searched: an image, a host, a role. */
  readonly detail?: string;
  readonly severity?: Severity;
  /** The segments of its address. */
  readonly path: readonly string[];
  readonly parameters?: Readonly<Record<string, string>>;
}

function scoreOf({ kind, name, id = '', detail = '' }: Entry, word: string): number {
  const lower = name.toLowerCase();
  if (lower === word || id === word) return SCORES.exact;
  if (word.length >= ID_PREFIX_MIN && id.startsWith(word)) return SCORES.id;
  const startsPart = (at: number): boolean => at === 0 || '_-./ '.includes(lower.charAt(at - 1));
  if (lower.endsWith(word) && startsPart(lower.length - word.length)) return SCORES.lastPart;
  const first = lower.indexOf(word);
  if (first === 0) return SCORES.prefix;
  for (let at = first; at > 0; at = lower.indexOf(word, at + 1)) if (startsPart(at)) return SCORES.partPrefix;
  if (first > 0) return SCORES.inside;
  if (word === kind || word === `${kind}s`) return SCORES.kind;
  return detail.toLowerCase().includes(word) ? SCORES.detail : 0;
}

interface Match {
  readonly entry: Entry;
  readonly score: number;
}

/** Of two names, the shorter is the closer match; this also puts `web.2` before `web.10`. */
function precedes({ entry: a, score }: Match, { entry: b, score: other }: Match): boolean {
  const order =
    other - score || KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || a.name.length - b.name.length;
  return order === 0 ? a.name < b.name : order < 0;
}

/** The best `limit` entries that match every word, and the number of all that do. Without a word, the pages. */
export function search(
  entries: readonly Entry[],
  text: string,
  limit: number,
): { readonly best: readonly Entry[]; readonly total: number } {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) {
    const pages = entries.filter(({ kind }) => kind === 'page');
    return { best: pages, total: pages.length };
  }
  const best: Match[] = [];
  let total = 0;
  for (const entry of entries) {
    const scores = words.map((word) => scoreOf(entry, word));
    if (scores.includes(0)) continue;
    total += 1;
    const match = {
      entry,
      score: scores.reduce((sum, one) => sum + one, entry.kind === 'task' ? -TASK_PENALTY : 0),
    };
    const at = best.findLastIndex((other) => !precedes(match, other)) + 1;
    if (at < limit) best.splice(at, 0, match);
    if (best.length > limit) best.pop();
  }
  return { best: best.map(({ entry }) => entry), total };
}
