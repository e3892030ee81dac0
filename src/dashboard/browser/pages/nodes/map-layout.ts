/** Arranges summaries as the cards and tiles of the map. A card that did not change keeps its identity. */
import type { NodeSummary, ServiceSummary, TaskSummary } from '../../../../model/summary/api.ts';
import { isDesired } from '../../../../model/task-state.ts';
import { naturalCompare, shortId } from '../../../../presentation/format.ts';

/** A card counts its further tasks. It shows those that need attention. */
export const TILES_MAX = 200;

export type Phase = 'running' | 'starting' | 'stopping' | 'failing';
export type Version = 'current' | 'old' | 'canary';

export interface Tile {
  readonly task: TaskSummary;
  /** `shop_web.2`. */
  readonly name: string;
  readonly stack: string;
  readonly phase: Phase;
  readonly isMatch: boolean;
}

export interface MapCard {
  /** Empty for the tasks that have no node. */
  readonly id: string;
  readonly node: NodeSummary | undefined;
  /** In the order of the summaries, which is cheap to compare. */
  readonly unsorted: readonly Tile[];
  readonly tiles: readonly Tile[];
}

/** What to highlight. An empty value matches everything. */
export interface Highlight {
  readonly stack: string;
  /** A name. */
  readonly service: string;
  readonly text: string;
  readonly hidesOthers: boolean;
}

export interface MapInput {
  /** In the order of their cards. */
  readonly nodes: readonly NodeSummary[];
  readonly services: ReadonlyMap<string, ServiceSummary>;
  readonly tasks: ReadonlyMap<string, TaskSummary>;
  readonly highlight: Highlight;
}

/** In a crash loop, a slot spends most of its time waiting to start again. */
export function phaseOf({ state, desiredState, severity }: TaskSummary, isCrashLoop = false): Phase {
  if (!isDesired({ desiredState })) return 'stopping';
  if (severity === 'broken' || severity === 'troubled') return 'failing';
  if (state === 'running') return 'running';
  return isCrashLoop ? 'failing' : 'starting';
}

export function versionOf({ isCanary, isCurrent }: TaskSummary): Version {
  if (isCanary === true) return 'canary';
  return isCurrent ? 'current' : 'old';
}

/** A tile's two lines, and its name for a screen reader, which begins with them. */
export function tileText({
  task,
  name,
  stack,
  phase,
}: Tile): Readonly<Record<'title' | 'note' | 'label', string>> {
  const version = versionOf(task);
  const state = task.state === 'pending' ? task.state : phase;
  const title = name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
  const remark = version === 'current' ? state : version;
  const isQuiet = remark === 'running' && stack !== '';
  const note = [isQuiet ? '' : remark, stack].filter(Boolean).join(' · ');
  return { title, note, label: `${title} ${note}${isQuiet || remark !== state ? `, ${state}` : ''}` };
}

export function byName<T extends { readonly id: string; readonly name: string }>(a: T, b: T): number {
  return naturalCompare(a.name, b.name) || naturalCompare(a.id, b.id);
}

/** A replacement stands after the task that it replaces. */
export function inTileOrder(a: Tile, b: Tile): number {
  return (
    naturalCompare(a.name, b.name) ||
    Number(a.task.isCurrent) - Number(b.task.isCurrent) ||
    naturalCompare(a.task.id, b.task.id)
  );
}

function shownTiles(tiles: readonly Tile[]): Tile[] {
  const sorted = tiles.toSorted(inTileOrder);
  if (sorted.length <= TILES_MAX) return sorted;
  const rank = ({ phase, isMatch }: Tile): number =>
    (isMatch ? 0 : 4) + (phase === 'failing' ? 0 : 2) + Number(phase === 'running');
  const kept = new Set(sorted.toSorted((a, b) => rank(a) - rank(b)).slice(0, TILES_MAX));
  return sorted.filter((tile) => kept.has(tile));
}

function isSameTile(a: Tile, b: Tile | undefined): boolean {
  return (
    a.task === b?.task &&
    a.name === b.name &&
    a.stack === b.stack &&
    a.phase === b.phase &&
    a.isMatch === b.isMatch
  );
}

/** The cards by id: the tasks without a node first, if there are any, and then the nodes. */
export function layOut(
  { nodes, services, tasks, highlight }: MapInput,
  previous: ReadonlyMap<string, MapCard>,
): Map<string, MapCard> {
  const words = highlight.text.toLowerCase().split(/\s+/).filter(Boolean);
  const hasWords = (text: string): boolean => words.every((word) => text.toLowerCase().includes(word));
  const isNarrowed = highlight.stack !== '' || highlight.service !== '';
  const byNode = Map.groupBy(tasks.values(), ({ nodeId }) => nodeId);
  const cards = new Map<string, MapCard>();
  for (const node of [undefined, ...nodes]) {
    const id = node?.id ?? '';
    const all = (byNode.get(id) ?? []).map((task): Tile => {
      const {
        name: service = shortId(task.serviceId),
        stack = '',
        mode,
        reason,
      } = services.get(task.serviceId) ?? {};
      const name = task.slot === 0 && mode !== 'replicated-job' ? service : `${service}.${task.slot}`;
      const phase = phaseOf(task, reason === 'CrashLoop');
      const isMatch =
        (highlight.stack === '' || highlight.stack === stack) &&
        (highlight.service === '' || highlight.service === service) &&
        (words.length === 0 ||
          hasWords(`${name} ${node?.name ?? ''} ${task.state} ${phase} ${versionOf(task)}`));
      return { task, name, stack, phase, isMatch };
    });
    const unsorted = highlight.hidesOthers ? all.filter(({ isMatch }) => isMatch) : all;
    const standsEmpty =
      node !== undefined && (!highlight.hidesOthers || (!isNarrowed && hasWords(node.name)));
    if (unsorted.length === 0 && !standsEmpty) continue;
    const old = previous.get(id);
    const isSame =
      old?.unsorted.length === unsorted.length &&
      unsorted.every((tile, at) => isSameTile(tile, old.unsorted[at]));
    if (isSame) cards.set(id, old.node === node ? old : { ...old, node });
    else cards.set(id, { id, node, unsorted, tiles: shownTiles(unsorted) });
  }
  return cards;
}
