/** What commands say of a preemption, to an admin and to the deployers of the two stacks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CallerScope } from '../../../../../src/manager/access/caller-scope.ts';
import { shownTask } from '../../../../../src/manager/access/shown.ts';
import type { Caller } from '../../../../../src/model/access/caller.ts';
import { ManagedCli } from '../../../../support/fixtures/managed-cli.ts';

const deployer = (stack: string): Caller => ({
  name: stack,
  role: 'deployer',
  stacks: [stack],
  via: 'token',
  from: '',
});

test('a dry run names who would yield; a deployer needs a grant, and learns no name of another stack', async (t) => {
  const cli = await ManagedCli.start(t);
  const cpus = (cli.node.log.store.get('node', cli.node.nodeId)?.description.resources.nanoCpus ?? 0) / 1e9;
  const run = async (words: string, caller = cli.node.caller): Promise<string> => {
    const { stdout, stderr } = await cli.runAs(caller, ...words.split(' '));
    return stdout + stderr;
  };
  const deploy = (words: string, priority: number, caller?: Caller): Promise<string> => {
    const settings = { 'x-priority': priority, resources: { reservations: { cpus: String(cpus) } } };
    cli.stdin = JSON.stringify({ services: { app: { image: 'app', deploy: settings } } });
    return run(`stack deploy --resolve-image never -c - ${words}`, caller);
  };
  await deploy('bi', -1);
  assert.match(
    await deploy('--dry-run shop', 50),
    /task bi_app\.1 would stop on \S+: preempted by service shop_app/,
  );
  assert.match(await deploy('--dry-run shop', 50, deployer('shop')), /service-priority=50/);
  await run('grant add shop service-priority=50');
  assert.match(await deploy('--dry-run shop', 50, deployer('shop')), /task \[hidden\]\.\d+ would stop/);

  await deploy('shop', 50, deployer('shop'));
  assert.match(await run('service inspect --pretty shop_app'), /Priority:\s+50/);
  assert.match(await run('service explain bi_app'), /preempted by service shop_app \(priority 50\)/);
  assert.match(await run('service explain bi_app', deployer('bi')), /preempted by service \[hidden\]/);
  const { store } = cli.node.log;
  const scope = new CallerScope(deployer('bi'), store);
  const tasks = [...store.all('task')].filter((task) => task.serviceAnnotations.name === 'bi_app');
  assert.match(JSON.stringify(tasks), /shop_app/);
  assert.doesNotMatch(JSON.stringify(tasks.map((task) => shownTask(scope, task))), /shop_app/);
});
