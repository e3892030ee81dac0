/** Selector services, taints and budgets in snapshots, the time machine, forecasts and the dashboard. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WORKLOADS_LEVEL } from '../../../src/base/feature-level.ts';
import type { Overview, Page, ServicePage } from '../../../src/compat/dashboard/views.ts';
import { runMethod } from '../../../src/manager/api/methods.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../../src/manager/state/codec.ts';
import type { ServiceView } from '../../../src/model/api.ts';
import { ManagedCli } from '../../support/fixtures/managed-cli.ts';
import { apiContext, MemoryLog } from '../../support/fixtures/manager.ts';
import { runTasks } from '../../support/task-runner.ts';
import { waitFor } from '../../support/wait.ts';
import { World } from '../manager/records/history/hosts.ts';

const CREATE = 'service create -d --no-resolve-image --network n --name';

test('a cluster with a selector service, a taint and a budget', async (t) => {
  const cli = await ManagedCli.start(t);
  t.after(runTasks(cli.node, '28.2.2'));
  const { store } = cli.node.log;
  const run = async (words: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await cli.run(...words.split(' '));
    assert.equal(exitCode, 0, stderr);
    return stdout;
  };
  const node = store.get('node', cli.node.nodeId) ?? assert.fail();
  const object = { ...node, description: { ...node.description, featureLevel: WORKLOADS_LEVEL } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  await run('network create n');
  await run(`${CREATE} db --selector app=db --port-map 5432`);
  await run(
    `${CREATE} pg --container-label app=db --replicas 2 --identity parallel,first-ordinal=1 --disruption-budget min-available=2 pg`,
  );
  await waitFor('the selected tasks', async () => /selector +2\/2/.test(await run('service ls')));
  await run('node update --taint-add a=b vm');

  await t.test('a snapshot has all of it', () => {
    const decoded = decodeCheckpoint(encodeCheckpoint(store.contents()));
    assert.ok(decoded.ok);
    for (const table of ['node', 'service', 'task'] as const)
      assert.deepEqual(decoded.value.tables[table], store.contents().tables[table]);
  });

  await t.test('the time machine shows what was selected then', async () => {
    await using world = new World();
    const { store: view, history } = await world.join();
    const objects = (['node', 'network', 'service', 'task'] as const).flatMap((table) =>
      [...store.all(table)].map((object) => ({ kind: 'create', table, object }) as Action),
    );
    const at = world.commit(objects);
    world.advance(60_000);
    world.commit(
      [...view.all('task')].map(({ id }) => ({ kind: 'delete', table: 'task', id, expect: null })),
    );
    const context = { ...apiContext(new MemoryLog()), view, history, nowMs: () => world.nowMs };
    const readyAt = async (when: object): Promise<number | undefined> => {
      const found = await runMethod(context, 'service.inspect', { ref: 'db', ...when }, t.signal);
      return (found as ServiceView).selection?.ready;
    };
    assert.deepEqual([await readyAt({ at }), await readyAt({})], [2, 0]);
  });

  await t.test('forecasts name the budget and the taint', async () => {
    assert.match(await run('whatif --drain vm'), /pg\.1 .* the disruption budget of service pg holds/);
    assert.match(await run('service explain pg'), /has the taint a=b:no-schedule/);
  });

  await t.test('the dashboard shows the selection, and offers no scaling or restart', async () => {
    const printed = Promise.withResolvers<string>();
    cli.onOutput = (text) => {
      const [found] = /http:\S+/.exec(text) ?? [];
      if (found !== undefined) printed.resolve(found);
    };
    const ended = cli.run('dashboard', '--port', '0');
    t.after(() => cli.interrupt.abort());
    const { origin, hash } = new URL(await printed.promise);
    const headers = { authorization: `Bearer ${hash.slice('#token='.length)}` };
    const get = async <T>(path: string): Promise<T> =>
      ((await (await fetch(`${origin}/api/${path}`, { headers })).json()) as Page<T>).page;
    const [db = assert.fail()] = (await get<Overview>('overview')).services;
    const { actions, findings } = await get<ServicePage>(`service/${db.id}`);
    cli.interrupt.abort();
    await ended;
    assert.deepEqual([db.severity, db.tasks, db.work], ['fine', '2/2', 'selector:app=db']);
    assert.deepEqual([actions, findings], [[], []]);
  });
});
