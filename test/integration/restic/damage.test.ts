/**
 * Real restic, with a target that loses files or keeps the locks of dead writers.
 *
 * @needs restic
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { INDEX_REBUILT_NOTE } from '../../../src/model/volumes/checks.ts';
import type { RemoteRepository } from '../../../src/model/volumes/steps.ts';
import { createRepository } from '../../../src/worker/volumes/restic/create.ts';
import { LOCK_STALE_MS, LOCK_WAIT_MS } from '../../../src/worker/volumes/restic/locks.ts';
import { Restic } from '../../../src/worker/volumes/restic/restic.ts';
import { plain, resticIn, sh } from './fixture.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-damage-'));
after(() => rmSync(root, { recursive: true }));
const [restic, volume, writer] = [resticIn(root), join(root, 'volume'), { ...plain, isWriter: true }];
const at = (path: string): RemoteRepository => ({ url: root, path, password: 'key', credentials: {} });
// These open at once.
await createRepository({ directory: join(root, 'cluster'), password: 'another' });
await createRepository({ directory: join(root, 'whole'), password: 'key' });
sh(root, 'mkdir volume; echo one >volume/note');
const small = (await restic.backup(at('whole'), volume, writer)).snapshot;
sh(root, 'head -c 2000000 /dev/urandom >volume/photo; echo two >volume/note');
const large = (await restic.backup(at('whole'), volume, writer)).snapshot;
const PACK = '$(ls -S data/*/* | head -1)';

function copyWith(name: string, script = ''): RemoteRepository {
  sh(root, `cp -a whole ${name}; cd ${name}; ${script}`);
  return at(name);
}

it('checks a backup without a thorough check, by restics that wait for it', async (t) => {
  const repository = copyWith('early');
  await restic.backup(repository, volume, writer);
  const debug = t.mock.fn((_text: string, _fields?: object) => {});
  const log = { debug } as never;
  const watched = new Restic({
    directory: join(root, 'restic'),
    dockerHost: null,
    clock: systemClock(),
    log,
  });
  await watched.backup(repository, volume, writer);
  const commands = debug.mock.calls.map((call) => (call.arguments[1] as { command: string }).command);
  assert.deepEqual(commands.sort(), ['backup', 'check', 'stats']);
});

for (const [name, script, spared] of [
  ['missing', `rm ${PACK}`, [small]],
  ['truncated', `truncate -s 1000 ${PACK}`, []],
  ['keyless', 'rm keys/*', []],
  ['emptied', 'rm -r ./*', []],
] as const)
  it(`fails a backup to a repository that is damaged: ${name}`, async () => {
    const repository = copyWith(name, script);
    const details = { damagedPath: name };
    await assert.rejects(restic.backup(repository, volume, writer), { code: 'CORRUPT', details });
    const { intact } = await restic.examine(repository, writer).findings([small, large], 'all');
    assert.deepEqual(intact, spared);
  });

it('rebuilds a lost or damaged index, for a backup and for a restore', async () => {
  for (const [name, script] of Object.entries({ lost: 'rm index/*', cut: 'truncate -s 50 index/*' })) {
    const [repository, warnings] = [copyWith(name, script), new Set<string>()];
    await restic.backup(repository, volume, { ...writer, onWarning: (text) => warnings.add(text) });
    assert.deepEqual([...warnings], [INDEX_REBUILT_NOTE]);
    sh(join(root, name), script);
    await restic.restore(repository, small, join(root, 'restored'), plain);
    assert.equal(sh(root, 'cat restored/*; rm -r restored'), 'one');
  }
});

it('finds that a new snapshot lacks data which the indexes do not miss', async () => {
  const repository = copyWith('dropped');
  sh(root, 'mkdir other; echo new >other/file');
  const drop = 'rm -r dropped/index dropped/data; cp -a whole/index whole/data dropped';
  const log = {
    debug: (_text: string, { command }: { command: string }) => command === 'backup' && sh(root, drop),
  };
  const losing = new Restic({
    directory: join(root, 'restic'),
    dockerHost: null,
    clock: systemClock(),
    log: log as never,
  });
  await assert.rejects(losing.backup(repository, join(root, 'other'), writer), { code: 'CORRUPT' });
});

it('takes lost files back', async () => {
  const repository = copyWith('undeleted', `rm ${PACK}`);
  assert.match(await restic.check(repository, [], writer), /damaged/);
  sh(root, 'cp -a whole/data undeleted');
  assert.equal(await restic.check(repository, [large], writer), '');
});

it('finds changed bytes in exactly one part', async () => {
  const repository = copyWith('rotten', `dd if=/dev/zero of=${PACK} seek=9 count=1 conv=notrunc status=none`);
  const damages = [];
  for (const part of [1, 2])
    damages.push((await restic.examine(repository, writer).findings([large], { part, parts: 2 })).damage);
  assert.equal(damages.filter(Boolean).length, 1);
});

/** Puts back the lock that `work` held, as if its machine had died. */
async function leaveLock({ path }: RemoteRepository, work: Promise<unknown>): Promise<void> {
  const [locks, kept] = [join(root, path, 'locks'), new Map<string, Buffer>()];
  using _poll = setInterval(() => {
    for (const name of readdirSync(locks).filter(({ length }) => length === 64))
      readFile(join(locks, name)).then(
        (bytes) => kept.set(name, bytes),
        () => {},
      );
  }, 5);
  await work;
  assert.equal(kept.size, 1);
  for (const [name, bytes] of kept) writeFileSync(join(locks, name), bytes);
}

function resticAfter(ms: number): Restic {
  const clock = { ...systemClock(), nowMs: () => Date.now() + ms };
  return new Restic({ directory: join(root, 'restic'), dockerHost: null, clock });
}

const [ours, theirs] = [
  { ...plain, owner: 'swarmd-since=1' },
  { ...plain, owner: 'swarmd-since=2' },
];

it("prunes past a former leader's lock at once, and past another cluster's only when it is stale", async () => {
  const repository = copyWith('shared');
  await leaveLock(repository, restic.backup(repository, volume, ours));
  await restic.forget(repository, [small], ours);
  await leaveLock(repository, restic.backup(repository, volume, theirs));
  await assert.rejects(restic.forget(repository, [large], ours), { code: 'LOCKED' });
  await resticAfter(LOCK_STALE_MS).forget(repository, [large], ours);
});

it("reads and saves past another cluster's prune, but does not prune beside it", async () => {
  const [repository, later] = [copyWith('pruned'), resticAfter(LOCK_WAIT_MS)];
  await leaveLock(repository, restic.forget(repository, [small], theirs));
  assert.equal(await restic.check(repository, [large], ours), '');
  await restic.restore(repository, large, join(root, 'restored'), ours);
  await later.backup(repository, volume, ours);
  await assert.rejects(later.forget(repository, [large], ours), /may still be writing/);
});
