/**
 * Parses `--artifact`, a file that a task needs: `SOURCE` or
 * `source=SOURCE,target=PATH,sha256=HEX,unpack=false,executable`.
 */
import type { Artifact } from '../../model/spec.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader } from './values.ts';

export function parseArtifact(flag: string, text: string): Artifact {
  if (!/^(?:source|target|sha256|unpack|executable)=/.test(text)) return { source: text };
  const pairs = commaPairs(flag, text);
  for (const key of pairs.keys()) {
    if (!['source', 'target', 'sha256', 'unpack', 'executable'].includes(key))
      throw new UsageError(`--${flag}: "${key}" is not one of source, target, sha256, unpack, executable`);
  }
  const [source, target, sha256] = ['source', 'target', 'sha256'].map((key) => pairs.get(key));
  if (source === undefined || source === '') throw new UsageError(`--${flag}: "${text}" needs source=SOURCE`);
  return {
    source,
    ...(target === undefined ? {} : { target }),
    ...(sha256 === undefined ? {} : { sha256 }),
    ...(pairs.get('unpack') === 'false' ? { unpack: false } : {}),
    ...(pairs.get('unpack') === 'true' ? { unpack: true } : {}),
    ...((pairs.get('executable') ?? 'false') === 'false' ? {} : { executable: true }),
  };
}

/** Applies `--artifacts-dir`; an empty value removes it. */
export function artifactsDirectoryOf(flags: FlagReader, before?: string): string | undefined {
  return (flags.text('artifacts-dir') ?? before) || undefined;
}

/** Applies `--artifact-add` and `--artifact-rm`; undefined if no artifact remains. */
export function changedArtifacts(
  flags: FlagReader,
  before: readonly Artifact[] | undefined,
): readonly Artifact[] | undefined {
  const removed = new Set(flags.list('artifact-rm'));
  const added = flags.list('artifact-add').map((text) => parseArtifact('artifact-add', text));
  const kept = (before ?? []).filter(({ source }) => !removed.has(source));
  const all = [...kept, ...added];
  return all.length === 0 ? undefined : all;
}
