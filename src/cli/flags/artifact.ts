/**
 * Parses `--artifact`, a file that a task needs: `SOURCE` or
 * `source=SOURCE,target=PATH,sha256=HEX,unpack=false,executable`.
 */
import type { Artifact } from '../../model/spec.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader } from './values.ts';

function parseArtifact(flag: string, text: string): Artifact {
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

/** Applies `--artifact`, or `--artifact-add` and `--artifact-rm`; undefined if no artifact remains. */
export function changedArtifacts(
  flags: FlagReader,
  before: readonly Artifact[] | undefined,
): readonly Artifact[] | undefined {
  const kept = flags.withoutFields('artifact', before ?? [], ({ source, target }) => ({ source, target }));
  const all = [...kept, ...flags.added('artifact', parseArtifact)];
  return all.length === 0 ? undefined : all;
}
