/** A scheduled job from each command that creates one, through its failed and good runs. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { changed, target } from '../../support/fixtures/stack-cluster.ts';
import { load } from '../../support/fixtures/stack-files.ts';
import { reportContainer } from '../../support/fixtures/volumes.ts';
import { ProblemRig } from './rig.ts';

const NAME = 'shop_mail';
const YEARLY = 'x-schedule: "@yearly"';

const file = (keys: string, deploy = YEARLY, image = 'crash'): string =>
  `services: { mail: { image: ${image}, deploy: { ${deploy} }, ${keys} } }`;

async function deploy(rig: ProblemRig, text: string, isProject = true) {
  const definition = toDefinition(load(text, { stack: 'shop', isProject }));
  const services = definition.services.map((spec) =>
    isProject ? { ...spec, labels: { ...spec.labels, [PROJECT_LABEL]: 'true' } } : spec,
  );
  const request = {
    ...target(text),
    definition: { ...definition, services },
    retry: isProject,
    digest: null,
  };
  const result = await rig.call('stack.apply', request);
  await rig.pass(10_000);
  return result;
}

/** Starts a run, and counts its tasks after 20 seconds. Restarts are 5 seconds apart. */
async function attempts(rig: ProblemRig, name = NAME): Promise<number> {
  const { id, jobIteration } = await rig.call('service.run', { ref: name, replace: true });
  await rig.pass(20_000);
  return [...rig.view.tasksOfService(id)].filter((task) => task.jobIteration === jobIteration).length;
}

async function serviceProblems(rig: ProblemRig) {
  return (await rig.problems()).filter(({ subject }) => subject.kind === 'service');
}

describe('a failed run', () => {
  for (const [keys, more, expected] of [
    ['', '', 1],
    ['', 'mode: global-job', 1],
    ['', 'x-job: { deadline: 1h }', 1],
    ['restart: always', '', 1],
    ['restart: unless-stopped', '', 1],
    ['restart: "on-failure:2"', '', 3],
    ['', 'restart_policy: { max_attempts: 1 }', 2],
    ['', 'x-job: { failure_limit: 1 }', 2],
  ] as const)
    for (const isProject of [true, false])
      it(`has ${expected} attempts with "${keys}${more}" in a ${isProject ? 'project' : 'stack'}`, async () => {
        const rig = new ProblemRig();
        await deploy(rig, file(keys, `${YEARLY}, ${more}`), isProject);
        assert.equal(await attempts(rig), expected);
        const [{ code, taskId }] = await serviceProblems(rig);
        assert.equal(code, 'LastRunFailed');
        assert.equal(rig.view.get('task', taskId).status.state, 'failed');
      });

  for (const [keys, more] of [
    ['restart: on-failure', ''],
    ['', 'restart_policy: { condition: any }'],
  ])
    it(`goes on with "${keys}${more}"`, async () => {
      const rig = new ProblemRig();
      await deploy(rig, file(keys, `${YEARLY}, ${more}`));
      assert.ok((await attempts(rig)) > 3);
    });

  it('follows the flags of a service', async () => {
    const rig = new ProblemRig();
    await rig.create('--schedule @yearly', 'crash');
    assert.equal(await attempts(rig, 'web'), 1);
    await rig.update('--restart-max-attempts 1');
    assert.equal(await attempts(rig, 'web'), 2);
    await rig.update('--restart-condition any --restart-max-attempts 0');
    await rig.update('--schedule @monthly');
    assert.ok((await attempts(rig, 'web')) > 3);
    await rig.update('--schedule off');
    await rig.update('--schedule @yearly');
    assert.equal(await attempts(rig, 'web'), 1);
  });

  it('is neither repeated nor hidden by a deployment', async () => {
    const rig = new ProblemRig();
    await deploy(rig, file(''));
    await attempts(rig);
    assert.deepEqual(changed(await deploy(rig, file(''))), []);
    await deploy(rig, file('', YEARLY, 'once'));
    assert.equal(rig.view.byName('service', NAME).jobIteration, 1);
    assert.equal((await serviceProblems(rig))[0].code, 'LastRunFailed');
  });

  it('stays a problem during the next run, and until a run has succeeded', async () => {
    const rig = new ProblemRig();
    const hourly = (image: string): string => file('', 'x-schedule: "@hourly"', image);
    await deploy(rig, hourly('crash'));
    await rig.pass(3_600_000);
    await deploy(rig, hourly('app'));
    await rig.pass(3_600_000);
    const { jobIteration, scheduleStatus } = rig.view.byName('service', NAME);
    assert.deepEqual([jobIteration, scheduleStatus.lastRun.endedAt], [2, undefined]);
    assert.equal((await serviceProblems(rig))[0].code, 'LastRunFailed');
    for (const { id, nodeId, status } of [...rig.view.all('task')].filter((one) => one.jobIteration === 2))
      rig.cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'complete' } }]);
    await rig.pass(1_000);
    assert.deepEqual(await serviceProblems(rig), []);
    await attempts(rig);
    assert.deepEqual(await serviceProblems(rig), []);
  });
});

describe('a job that an earlier release scheduled', () => {
  const JOB = `mode: replicated-job, ${YEARLY}`;

  for (const keys of ['', 'restart: always'])
    it(`keeps its retries with "${keys}", until its file names a policy`, async () => {
      const rig = new ProblemRig();
      await deploy(rig, file('', `${JOB}, restart_policy: { condition: any }`));
      assert.deepEqual(changed(await deploy(rig, file(keys, JOB))), []);
      assert.deepEqual(changed(await deploy(rig, file(keys))), []);
      await deploy(rig, file(`user: mail, ${keys}`));
      assert.equal(rig.view.byName('service', NAME).jobIteration, undefined);
      assert.ok((await attempts(rig)) > 3);
      await deploy(rig, file('restart: "no"'));
      assert.equal(await attempts(rig), 1);
    });
});

describe('adding and removing a schedule', () => {
  const running = (rig: ProblemRig): number =>
    [...rig.view.all('task')].filter(({ status }) => status.state === 'running').length;

  it("replaces a project's service, and can be rolled back", async () => {
    const rig = new ProblemRig();
    await deploy(rig, file('', '', 'app'));
    const added = await deploy(rig, file('', YEARLY, 'app'));
    assert.deepEqual(changed(added), [`remove ${NAME}`, `create ${NAME}`]);
    assert.match(added.warnings.join(), /created again, to run on its schedule/);
    assert.equal(running(rig), 0);
    const removed = await deploy(rig, file('', '', 'app'));
    assert.match(removed.warnings.join(), /so it starts now/);
    assert.equal(running(rig), 1);
    await rig.call('stack.apply', {
      stack: 'shop',
      definition: null,
      revision: 2,
      prune: false,
      digest: null,
    });
    await rig.pass(10_000);
    assert.equal(running(rig), 0);
    assert.equal(rig.view.byName('service', NAME).spec.task.restart.condition, 'none');
  });

  it('is refused while the service has data in anonymous volumes, also after a stop', async () => {
    const rig = new ProblemRig();
    await deploy(rig, file('', '', 'app'));
    const { id } = rig.view.byName('service', NAME);
    reportContainer(rig.cluster, [...rig.view.tasksOfService(id)][0], 'running');
    const refusal = /would lose the data in its anonymous volumes.*"swarmd service rm shop_mail"/;
    await assert.rejects(deploy(rig, file('', YEARLY, 'app')), refusal);
    await deploy(rig, file('', 'replicas: 0', 'app'));
    await assert.rejects(deploy(rig, file('', YEARLY, 'app')), refusal);
    assert.equal(rig.view.byName('service', NAME).id, id);
    await rig.call('service.remove', { ref: NAME });
    await rig.pass(10_000);
    assert.deepEqual(changed(await deploy(rig, file('', YEARLY, 'app'))), [`create ${NAME}`]);
  });

  it("is refused where it would change the mode of a stack's service", async () => {
    const rig = new ProblemRig();
    await deploy(rig, file('', '', 'app'), false);
    await assert.rejects(deploy(rig, file('', YEARLY, 'app'), false), /swarmd service rm shop_mail/);
  });

  it('does not run a job', async () => {
    const rig = new ProblemRig();
    for (const more of ['', YEARLY, '']) await deploy(rig, file('', `mode: replicated-job, ${more}`, 'once'));
    assert.equal(rig.view.count('task'), 1);
  });
});

it('a job whose schedule is removed before its first run is not said to run', async () => {
  const rig = new ProblemRig();
  await rig.type('swarmd service create -d --name mail --mode replicated-job --schedule @yearly mail');
  await rig.type('swarmd service update -d --schedule off mail');
  await rig.pass(10_000);
  const { conditions } = await rig.call('service.inspect', { ref: 'mail' });
  assert.equal(conditions[0].message, 'has not run, and has no schedule');
});
