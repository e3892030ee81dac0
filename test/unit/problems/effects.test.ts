/** What `status` says while a node is away, and which problems stand below others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planAlerts } from '../../../src/manager/controllers/volumes/core/alerts.ts';
import { MAINTENANCE_MS } from '../../../src/model/problems/awaited.ts';
import { ProblemRig } from './rig.ts';
import { DATA, drain, lose, SCENARIOS, withData } from './scenarios.ts';

const ACTIVATE = 'swarmd node update --availability active host-n1';
const firstCommand = (output) => /"(swarmd [^"]+)"/.exec(output)?.[1];

test('a drained server that reboots is work in progress, until it is forgotten', async () => {
  const rig = new ProblemRig();
  await withData(rig);
  await rig.type('swarmd volume backup data --to offsite');
  await drain(rig);
  await lose(rig);
  const output = await rig.type('swarmd status');
  assert.match(output, /^1 service waits for the maintenance of a node/);
  assert.match(output, /In progress: node host-n1 is drained, and is down\n +Effect: service web waits/);
  assert.equal(firstCommand(output), ACTIVATE);
  assert.doesNotMatch(output, /abandon|restore/);
  const alertsOfData = () => planAlerts(rig.view, rig.cluster.nowMs).actions.length;
  assert.equal(alertsOfData(), 0);
  await rig.pass(MAINTENANCE_MS);
  assert.equal(alertsOfData(), 1);
  const late = await rig.try('swarmd status');
  assert.deepEqual([late.exitCode, firstCommand(late.output)], [1, ACTIVATE]);
});

test('a drained server that has left with data is broken at once, and no advice gives the data up first', async () => {
  const rig = new ProblemRig();
  await withData(rig);
  await drain(rig);
  rig.setStatus('n1', { state: 'down', reason: 'Left' });
  await rig.pass(10_000);
  const { exitCode, output } = await rig.try('swarmd status');
  assert.equal(exitCode, 1);
  assert.match(
    output,
    /Broken: node host-n1 has left the cluster\n.*Fix: +if it has data that you need, first join that machine again/s,
  );
  assert.doesNotMatch(output, /maintenance/);
});

test('a drain says when it will start a database empty, and its advice makes the database wait', async () => {
  const rig = new ProblemRig();
  await withData(rig, DATA);
  const output = await rig.type('swarmd node update --availability drain host-n1');
  assert.match(output, /after 5 minutes, web starts on another node without its data/);
  await rig.type(firstCommand(output));
  await rig.pass(600_000);
  assert.deepEqual(rig.cluster.up(rig.view.byName('service', 'web').id), []);
  await rig.type(ACTIVATE);
  await rig.pass(10_000);
  assert.doesNotMatch(await rig.type('swarmd node update --availability drain host-n1'), /without its data/);
});

test('a drain does not say so of a service that no other node may take', async () => {
  const rig = new ProblemRig();
  await withData(rig, `${DATA} --constraint node.id==n1`);
  assert.doesNotMatch(await rig.type('swarmd node update --availability drain host-n1'), /without its data/);
});

test('a restore of a volume that was deleted and created again names the backup from before', async () => {
  const rig = new ProblemRig();
  const { volumes } = rig.nodes.disk('n1');
  for (const content of ['rows', 'new']) {
    volumes.set('data', content);
    await rig.create(DATA);
    await rig.type('swarmd volume backup data --to offsite');
    await rig.type('swarmd service rm web');
    await rig.pass(10_000);
    if (content === 'rows') await rig.type('swarmd volume rm data');
    await rig.pass(10_000);
  }
  const output = await rig.type('swarmd volume restore data');
  assert.equal(volumes.get('data'), 'new');
  await rig.type(firstCommand(output.slice(output.indexOf('was created again'))));
  assert.equal(volumes.get('data'), 'rows');
});

test('without a choice, a restore does not take the scheduled backup of the new, empty volume', async () => {
  const rig = new ProblemRig();
  const { volumes } = rig.nodes.disk('n1');
  const deploy = async (content) => {
    volumes.set('data', content);
    await rig.create(DATA);
    await rig.pass(60_000);
  };
  await rig.type('swarmd backup-target update --default offsite');
  await deploy('rows');
  await rig.type('swarmd service rm web');
  await rig.pass(10_000);
  await rig.type('swarmd volume rm data');
  await rig.pass(10_000);
  await deploy('new');
  const { exitCode, output } = await rig.try('swarmd volume restore data');
  assert.equal(exitCode, 1, output);
  assert.match(output, /was created again.*For the newest backup, restore with --backup/);
  await rig.type(firstCommand(output));
  assert.equal(volumes.get('data'), 'rows');
  await rig.pass(86_400_000);
  assert.doesNotMatch(await rig.type('swarmd volume restore data'), /created again/);
  await rig.pass(86_400_000);
  await rig.type('swarmd volume restore data');
  assert.equal(volumes.get('data'), 'rows');
});

test('a move names the copy that a replica has left behind, and works once that is deleted', async () => {
  const rig = new ProblemRig();
  await withData(rig, DATA);
  for (const replicas of [2, 1]) {
    await rig.type(`swarmd service scale -d web=${replicas}`);
    await rig.pass(10_000);
  }
  const move = 'swarmd volume move -d data host-n2 --node host-n1';
  const { output } = await rig.try(move);
  assert.equal(firstCommand(output), 'swarmd volume rm data --node host-n2');
  await rig.type(firstCommand(output));
  await rig.pass(10_000);
  await rig.type(move);
});

test('a drain that will start a database empty is an alarm at once, and its remedy keeps the data', async () => {
  const rig = new ProblemRig();
  await withData(rig, DATA);
  await drain(rig);
  const { exitCode, output } = await rig.try('swarmd status');
  assert.deepEqual([exitCode, firstCommand(output)], [1, ACTIVATE]);
  assert.match(output, /without the data that it has on host-n1/);
  await rig.type(ACTIVATE);
  await rig.pass(10_000);
  assert.deepEqual(
    rig.cluster.up(rig.serviceId()).map(({ nodeId }) => nodeId),
    ['n1'],
  );
});

test('a service that is deployed during a drain waits for the node of its data too', async () => {
  const rig = new ProblemRig();
  await withData(rig);
  await rig.update('--replicas 0');
  await drain(rig);
  await rig.update('--replicas 1');
  assert.match(await rig.type('swarmd status'), /Effect: service web waits for node host-n1/);
});

test('the service of a silent node is not called down', async () => {
  for (const flags of [undefined, DATA]) {
    const rig = new ProblemRig();
    await withData(rig, flags);
    await lose(rig, 'n1', flags === DATA ? 45 : 10);
    const { exitCode, output } = await rig.try('swarmd status');
    assert.equal(exitCode, 1);
    assert.match(output, /^1 node is down and 1 service is in an unknown state\./);
    assert.match(output, flags === DATA ? /Else: .*up to 5 minutes/ : /Else: .*turn it off, restore/);
  }
});

test('a drained manager that is down still warns of the quorum', async () => {
  const rig = new ProblemRig();
  await SCENARIOS.QuorumAtRisk.play(rig);
  await drain(rig, 'n3');
  const { exitCode, output } = await rig.try('swarmd status');
  assert.equal(exitCode, 1);
  assert.match(output, /^The quorum is at risk.*Degraded: No manager may fail now/s);
});

test('failed requests and dependants stand below the service that fails', async () => {
  const routed = new ProblemRig();
  await SCENARIOS.RequestsFailed.play(routed);
  routed.cluster.fate = () => 'failed';
  await routed.pass(30_000);
  const dependent = new ProblemRig();
  await SCENARIOS.DependencyFailed.play(dependent);
  for (const [rig, effect] of [
    [routed, /Broken: service web .*Effect: route a.example/s],
    [dependent, /Broken: service shop_db .*Effect: service shop_web/s],
  ]) {
    const { output } = await rig.try('swarmd status');
    assert.match(output, effect);
    assert.equal(output.match(/^(Broken|Degraded)/gm).length, 1);
  }
});

test('the commands for a lost node work after its machine has joined again', async () => {
  const rig = new ProblemRig();
  await SCENARIOS.NodeDown.play(rig);
  rig.addServer('n2');
  rig.describe('n2', { hostname: 'host-n1' });
  const { output } = await rig.try('swarmd status');
  await rig.type(/Next: +(.*)/.exec(output)[1]);
  await rig.type(/"(swarmd node rm [^"]+)"/.exec(output)[1]);
  assert.deepEqual(
    [...rig.view.all('node')].map(({ id }) => id),
    ['n2'],
  );
});

test('what a dead engine causes stands below it', async () => {
  const rig = new ProblemRig();
  await SCENARIOS.EngineLost.play(rig);
  const { output } = await rig.try('swarmd status');
  assert.deepEqual(output.match(/^(Broken|Degraded| +Effect).*/gm), [
    'Degraded: node host-n1 has lost its container engine',
    '  Effect: service web runs 0 of 1 task',
    '  Effect: node host-n1 cannot set up its networks',
  ]);
});

test('a stalled rollout whose old tasks serve reads as a sentence', async () => {
  const rig = new ProblemRig();
  await SCENARIOS.RolloutStalled.play(rig);
  assert.match((await rig.try('swarmd status')).output, /service shop_web runs, but its rollout has/);
});

test('a service is not down while its old task serves beside the version that fails', async () => {
  const rig = new ProblemRig();
  await rig.create('--update-order start-first --health-cmd true');
  await rig.update('--image sick');
  for (let attempt = 0; attempt < 3; attempt++) {
    for (const task of rig.cluster.active(rig.serviceId()))
      if (task.spec.container.image === 'sick') rig.cluster.report(task, 'failed');
    await rig.pass(6_000);
  }
  assert.equal(rig.cluster.up(rig.serviceId()).length, 1);
  assert.match((await rig.try('swarmd status')).output, /Degraded: service web .*update is paused/);
});
