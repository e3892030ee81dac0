/** Rewrites the archives that a client has packed, so that tar gets only what the leader's own packer could have made. */
import { dirname } from 'node:path/posix';
import { SwarmdError } from '../../base/errors.ts';
import { buildLimits } from '../../model/images/builds.ts';
import { type Chunks, type Entry, tarEntries, tarOf } from '../../worker/runtime/artifacts/entries.ts';
import { pathDigest } from '../archive-index.ts';

/** Each entry is new, and is in a directory that came before it. So no name leads through a link, or out of the context. */
async function* checkedEntries(archive: Chunks): AsyncGenerator<Entry> {
  const types = new Map<string, Entry['type']>([[pathDigest('.'), 'directory']]);
  let bytes = 0;
  for await (const entry of tarEntries(archive)) {
    const name = entry.name.replace(/\/$/, '');
    const isPlain = name.split('/').every((part) => !['', '.', '..'].includes(part) && !part.includes('\0'));
    const isPlaced = isPlain && types.get(pathDigest(dirname(name))) === 'directory';
    if (!isPlaced || types.has(pathDigest(name)) || entry.type === 'link')
      throw new SwarmdError('COMPOSE', `the context has an invalid entry ${JSON.stringify(name)}`);
    bytes += entry.content?.size ?? 0;
    if (types.size > buildLimits.contextFiles || bytes > buildLimits.contextBytes)
      throw new SwarmdError('COMPOSE', 'the context is too large');
    types.set(pathDigest(name), entry.type);
    yield { ...entry, name, mode: entry.mode & 0o777 };
  }
}

export function checkedArchive(archive: Chunks): Chunks {
  return tarOf(checkedEntries(archive));
}
