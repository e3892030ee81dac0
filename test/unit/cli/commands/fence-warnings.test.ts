/** What commands say about fenced services in a cluster whose managers have no vote to spare. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { warnOfRestarts } from '../../../../src/cli/output/fence-warnings.ts';
import { TestCli } from '../../../support/cli.ts';

async function withFencedService(managers: number, workers: number) {
  const cli = new TestCli();
  const { api } = cli;
  api.nodes.length = 0;
  for (let i = 0; i < managers; i++)
    api.addNode(`m${i}`, { managerStatus: { leader: i === 0, reachable: true, address: '' } });
  for (let i = 0; i < workers; i++) {
    const { managerStatus: _none, ...node } = api.addNode(`w${i}`);
    api.nodes.splice(-1, 1, { ...node, spec: { ...node.spec, role: 'worker' } });
  }
  await cli.run('service', 'create', '-d', '--name', 'db', '--when-cut-off', 'stop', 'postgres');
  return cli;
}

test("the commands that change a service print the manager's warnings", async () => {
  const cli = new TestCli();
  const call = cli.api.call.bind(cli.api);
  cli.api.call = async (method, ...rest) => {
    const result = await call(method, ...rest);
    return /^service\.(create|update|rollback)$/.test(method)
      ? Object.assign({ warnings: [method] }, result)
      : result;
  };
  for (const args of [
    ['create', '-d', '--name', 'db', 'postgres'],
    ['update', '-d', '--force', 'db'],
    ['rollback', '-d', 'db'],
  ])
    assert.match(
      (await cli.run('service', ...args)).stderr,
      new RegExp(`^warning: service.${args[0]}$`, 'm'),
    );
});

test('a restart gets a warning if it costs the quorum and another node runs a fenced task', async () => {
  for (const [managers, restarted, host, warns] of [
    [1, 'm0', 'w0', true],
    [2, 'm1', 'm0', true],
    [1, 'm0', 'm0', false],
    [1, 'w0', 'm0', false],
    [3, 'm0', 'w0', false],
  ] as const) {
    const cli = await withFencedService(managers, 1);
    const { api } = cli;
    const idOf = (name: string) =>
      api.nodes.find(({ description }) => description.hostname === name)?.id ?? assert.fail();
    api.tasks = api.tasks.map((task) => ({ ...task, nodeId: idOf(host) }));
    let said = '';
    const env = cli.cliEnv((_stream, text) => (said += String(text)));
    await warnOfRestarts(env, api, [idOf(restarted)], env.interrupt);
    assert.match(said, warns ? new RegExp(`^warning: restarting ${restarted} .*tasks of db `) : /^$/);
  }
});
