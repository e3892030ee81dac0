/** The flags for taints, tolerations, limits by attribute and alternatives. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

async function does(cli: ManagedCli, words: string): Promise<string> {
  const { exitCode, stdout, stderr } = await cli.run(...words.split(' '));
  assert.equal(exitCode, 0, stderr);
  return stdout;
}

test('placement rules are set, shown, replaced and removed', async (t) => {
  const cli = await ManagedCli.start(t);
  const shown = async (): Promise<string[]> =>
    (await does(cli, 'service inspect --pretty web'))
      .replace(/ +/g, ' ')
      .match(/^(Any of|Tolerations|\w+ limits):.*/gm) ?? [];
  await does(
    cli,
    'service create -d --name web --any-of node.role==worker&&node.id==a --any-of node.id==b --toleration role=edge,exclusive --spread-limit key=node.labels.zone,min-domains=3,ignore-empty --replica-limit key=node.labels.rack,max=2 app',
  );
  assert.deepEqual(await shown(), [
    'Any of: (node.role==worker && node.id==a) or (node.id==b)',
    'Tolerations: role=edge,exclusive',
    'Spread limits: node.labels.zone (skew 1, at least 3 values, among values in use)',
    'Replica limits: 2 per node.labels.rack',
  ]);
  await does(
    cli,
    'service update -d --any-of-rm node.id==b --toleration-rm role=edge --spread-limit-rm node.labels.zone --replica-limit-add key=node.labels.rack,max=3 web',
  );
  assert.deepEqual(await shown(), [
    'Any of: (node.role==worker && node.id==a)',
    'Replica limits: 3 per node.labels.rack',
  ]);
  const refused = await cli.run('service', 'update', '-d', '--replica-limit-add', 'key=rack,max=1', 'web');
  assert.match(refused.stderr, /invalid key 'rack'/);
});

test('taints outlive an update by a client that does not know them', async (t) => {
  const cli = await ManagedCli.start(t);
  const [{ id } = assert.fail()] = cli.node.log.store.all('node');
  const node = () => cli.node.log.store.get('node', id) ?? assert.fail();
  await does(cli, `node update --taint-add role=edge --taint-add gpu:no-execute ${id}`);
  const { taints: _taints, ...spec } = node().spec;
  await cli
    .cliEnv()
    .connect('')
    .call('node.update', { ref: id, version: node().meta.version, spec }, { signal: t.signal });
  assert.match(
    await does(cli, `node inspect --pretty ${id}`),
    /Taints: +role=edge:no-schedule, gpu:no-execute\n/,
  );
  await does(cli, `node update --taint-rm role --taint-rm gpu ${id}`);
  assert.deepEqual(node().spec, spec);
  assert.match(
    (await cli.run('node', 'update', '--taint-add', 'a:NoSchedule', id)).stderr,
    /the effects are no-schedule,/,
  );
});
