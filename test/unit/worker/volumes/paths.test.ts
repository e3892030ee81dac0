/** Host paths as volumes: which links are followed, what is refused, and swaps that a crash interrupts. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { NEVER } from '../../../../src/worker/volumes/disk.ts';
import { Ledger } from '../../../../src/worker/volumes/ledger.ts';
import { HostPaths } from '../../../../src/worker/volumes/paths/host-paths.ts';
import { KnownDirectories } from '../../../../src/worker/volumes/paths/known.ts';
import { resolveLinks } from '../../../../src/worker/volumes/paths/links.ts';
import { pin } from '../../../../src/worker/volumes/paths/pin.ts';
import { type PathFacts, pathRefusal } from '../../../../src/worker/volumes/paths/refusal.ts';
import { Scratches } from '../../../../src/worker/volumes/paths/scratches.ts';
import { processStore } from '../../../../src/worker/volumes/stores/process.ts';
import { VolumeSwitch } from '../../../../src/worker/volumes/switch.ts';

function scene(t: TestContext, script: string): { root: string; sh: (script: string) => string } {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'swarmd-paths-')));
  t.after(() => rmSync(root, { recursive: true }));
  const sh = (text: string): string => execSync(`set -e; ${text}`, { cwd: root, encoding: 'utf8' }).trim();
  sh(script);
  return { root, sh };
}

test('a link is followed, unless it leaves a directory that a task could write', async (t) => {
  const { root } = scene(
    t,
    'mkdir -p app/v1 disk; ln -s ../disk app/out; ln -s v1 app/in; ln -s app alias; ln -s loop loop',
  );
  const real = async (path: string, written: string): Promise<string> =>
    (await resolveLinks(join(root, path), async () => [join(root, written)])).real.slice(root.length);
  assert.equal(await real('app/out', 'app/out'), '/disk');
  assert.equal(await real('app/in/missing', 'app'), '/app/v1/missing');
  for (const path of ['app/out', 'app/out/below', 'alias/out'])
    for (const written of ['app', 'alias'])
      await assert.rejects(real(path, written), /app\/out is not followed/);
  await assert.rejects(real('loop', 'app'), /loop of symbolic links/);
});

test('an open path is not redirected by a link that appears later', async (t) => {
  const { root, sh } = scene(t, 'mkdir -p app/data/own other/data/foreign');
  await using opened = await pin(join(root, 'app/data'));
  sh('mv app old; ln -s other app');
  assert.deepEqual(readdirSync(opened.path), ['own']);
  await assert.rejects(pin(join(root, 'app/data')), /replaced by a symbolic link/);
});

test('what is never read by default, never read at all, and never replaced', () => {
  const usual = {
    real: '/srv/app/data',
    links: [],
    isSpecial: false,
    isSourceTree: false,
    own: ['/disk/engine'],
    targets: ['/nas/backups'],
  };
  const allowed = (facts: Partial<PathFacts>): string[] =>
    (['read', 'read on request', 'replace'] as const).filter(
      (use) => pathRefusal({ ...usual, ...facts }, use) === null,
    );
  assert.equal(allowed({}).length, 3);
  for (const real of ['/', '/proc/1', '/disk', '/disk/engine/volumes', '/nas', '/nas/backups/cluster'])
    assert.deepEqual(allowed({ real }), [], real);
  assert.deepEqual(allowed({ isSpecial: true }), []);
  assert.deepEqual(allowed({ real: '/etc/app' }), ['read on request']);
  assert.deepEqual(allowed({ real: '/srv/app', links: ['/srv/app/data'] }), ['read on request']);
  assert.deepEqual(allowed({ isSourceTree: true }), ['read', 'read on request']);
});

const CRASHES = [
  [
    'while saving',
    3,
    'mv node/volumes/s_bind.dir.kept-*/b app/dir; : >$(echo node/volumes/s_bind.one.kept-*/file)',
  ],
  ['after saving', 3, ':'],
  ['while filling', 4, 'mv app/dir/a new/dir; : >app/one'],
  ['after filling', 4, ':'],
  ['that a person has repaired', 4, 'mv app/dir/* new/dir; mv node/volumes/s_bind.dir.kept-*/* app/dir'],
] as const;

for (const [when, lostWrite, unfinished] of CRASHES)
  test(`a crash ${when} is undone for a directory, a file and a missing path`, async (t) => {
    const { root, sh } = scene(
      t,
      `mkdir -p node app/dir new/dir new/one new/none; chmod 750 app/dir; chmod 711 new/dir
      echo old | tee app/dir/a app/dir/b app/one; echo new | tee new/dir/a new/dir/c new/one/file new/none/d`,
    );
    const items = ['dir', 'one', 'none'].map((id) => ({
      volume: {
        id,
        name: `s_bind.${id}`,
        epoch: 2,
        runtime: 'process',
        labels: {},
        path: join(root, 'app', id),
        ...(id === 'one' && { isFile: true }),
      } as const,
      directory: join(root, 'new', id),
    }));
    const start = async (onCrash?: () => void): Promise<VolumeSwitch> => {
      const ledger = await Ledger.open(join(root, 'ledger.json'));
      const write = ledger.write.bind(ledger);
      let writes = 0;
      ledger.write = (change) => (onCrash && ++writes === lostWrite ? new Promise(onCrash) : write(change));
      const store = { ...processStore(join(root, 'node')), hasScratch: async () => true };
      const paths = new HostPaths(join(root, 'node'), ledger, () => store);
      return new VolumeSwitch(
        ledger,
        () => store,
        { ...systemClock(), nowMs: () => 0 },
        paths,
        new Scratches(ledger),
      );
    };
    const state = (): string => sh('cd app; { ls; grep -r . .; stat -c %a dir; } | LC_ALL=C sort | xargs');
    const [before, inodes] = [state(), sh('ls -di app/dir app/one')];
    const crash = Promise.withResolvers<void>();
    void (await start(() => crash.resolve())).activate(items, NEVER);
    await crash.promise;
    sh(unfinished);
    const next = await start();
    await next.undoSwaps();
    assert.equal(state(), before);
    await next.recover();
    assert.equal(sh('ls node/volumes'), '');
    assert.deepEqual(await next.activate(items, NEVER), {
      keptAs: ['dir', 'one'].map((id) => `s_bind.${id}.kept-19700101-000000`),
    });
    assert.equal(state(), './dir/a:new ./dir/c:new ./none/d:new ./one:new 711 dir none one');
    assert.equal(sh('cat node/volumes/*/* | xargs'), 'old old old');
    assert.equal(sh('ls -di app/dir app/one'), inodes);
  });

test('a directory is reported while it exists, also after a restart, until its data has moved', async (t) => {
  const { root, sh } = scene(t, 'mkdir data');
  const directories = ['data', 'missing'].map((name) => ({ name, path: join(root, name) }));
  const tasks = (id: string): never =>
    [
      {
        assigned: true,
        status: { state: 'running' },
        task: { id, desiredState: 'running', spec: { placement: { directories } } },
      },
    ] as never;
  const known = new KnownDirectories(root);
  assert.deepEqual(await known.report(tasks('old')), ['data']);
  await known.set('other');
  const restarted = new KnownDirectories(root);
  await restarted.load();
  assert.deepEqual(await restarted.report([]), ['data']);
  await known.set('data');
  sh('touch data.MOVED.txt');
  assert.deepEqual(await known.report(tasks('old')), []);
  assert.deepEqual(await known.report(tasks('new')), ['data']);
  await known.set('other');
  assert.equal(sh('ls | xargs'), 'data directories.json');
});
