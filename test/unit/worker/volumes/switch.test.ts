/** Activations that fail, or that a crash interrupts, on the volumes of process tasks. */
import assert from 'node:assert/strict';
import {
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { NEVER } from '../../../../src/worker/volumes/disk.ts';
import { type Journal, Ledger } from '../../../../src/worker/volumes/ledger.ts';
import { processStore } from '../../../../src/worker/volumes/stores/process.ts';
import { VolumeSwitch } from '../../../../src/worker/volumes/switch.ts';
import { HostPaths } from '../../../../src/worker/volumes/paths/host-paths.ts';
import { Scratches } from '../../../../src/worker/volumes/paths/scratches.ts';

const BEFORE = { 'volumes/a': 'old a', 'staged/a': 'new a', 'staged/b': 'new b' };
const KEPT = 'a.kept-19700101-000000';

function scene(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-switch-'));
  t.after(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(BEFORE)) {
    mkdirSync(join(root, path), { recursive: true });
    writeFileSync(join(root, path, 'file'), text);
  }
  return {
    items: ['a', 'b'].map((name) => ({
      volume: { id: name, name, epoch: 2, runtime: 'process', labels: {} } as const,
      directory: join(root, 'staged', name),
    })),
    ledger: join(root, 'ledger.json'),
    names: () => readdirSync(join(root, 'volumes')),
    contents: () =>
      Object.fromEntries(
        globSync('*/*/file', { cwd: root }).map((path) => [
          dirname(path),
          readFileSync(join(root, path), 'utf8'),
        ]),
      ),
    /** `onCommit` takes the place of the write that commits an activation. */
    async start(onCommit?: (journal: Journal) => Promise<void>, hasScratch = true): Promise<VolumeSwitch> {
      const ledger = await Ledger.open(join(root, 'ledger.json'));
      const write = ledger.write.bind(ledger);
      ledger.write = (change) =>
        onCommit && change.volumes ? onCommit(ledger.journal as Journal) : write(change);
      const store = { ...processStore(root), hasScratch: async () => hasScratch };
      return new VolumeSwitch(
        ledger,
        () => store,
        { ...systemClock(), nowMs: () => 0 },
        new HostPaths(root, ledger, () => store),
        new Scratches(ledger),
      );
    },
  };
}

for (const done of [0, 1, 2, 3]) {
  test(`a crash after ${done} of 3 renames is undone, and the activation can be repeated`, async (t) => {
    const node = scene(t);
    const crash = Promise.withResolvers<Journal>();
    const crashing = await node.start((journal) => new Promise(() => crash.resolve(journal)));
    void crashing.activate(node.items, NEVER);
    for (const { from, to } of (await crash.promise).renames.slice(done).toReversed()) {
      renameSync(to, from);
      if (!to.endsWith('/a')) mkdirSync(to);
    }
    const next = await node.start();
    await next.undoRenames();
    assert.deepEqual(node.contents(), BEFORE);
    await next.recover();
    assert.deepEqual(node.names(), ['a']);
    assert.deepEqual(await next.activate(node.items, NEVER), { keptAs: [KEPT] });
    assert.deepEqual(await (await node.start()).activate(node.items, NEVER), { keptAs: [KEPT] });
    assert.deepEqual(node.contents(), {
      'volumes/a': 'new a',
      'volumes/b': 'new b',
      [`volumes/${KEPT}`]: 'old a',
    });
  });
}

test('staged data that another program was removing is not activated', async (t) => {
  const node = scene(t);
  const result = await (await node.start(undefined, false)).activate(node.items, NEVER);
  assert.match(JSON.stringify(result), /"refusal":"another program removed/);
  assert.deepEqual([node.contents(), node.names()], [BEFORE, ['a']]);
});

test('an activation that cannot be recorded is refused, and changes nothing', async (t) => {
  const node = scene(t);
  const full = await node.start(() => Promise.reject(new Error('no space')));
  assert.deepEqual(await full.activate(node.items, NEVER), { refusal: 'no space' });
  assert.deepEqual([node.contents(), node.names()], [BEFORE, ['a']]);
});

test('a damaged ledger is left alone, and the error says what to do', async (t) => {
  const node = scene(t);
  for (const text of ['', '{"format":1,"volu', 'null', '{"format":1,"volumes":{}}']) {
    writeFileSync(node.ledger, text);
    await assert.rejects(node.start(), { code: 'CORRUPT', message: /ledger\.json is damaged; delete it/ });
    assert.equal(readFileSync(node.ledger, 'utf8'), text);
  }
});
