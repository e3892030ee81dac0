/** The parts of the workday test that need no hosts: each check can object, and a failure shrinks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readSources } from '../../../tools/imports/check.ts';
import type { Fault } from '../../workday/day.ts';
import { newModel, type Trouble } from '../../workday/model.ts';
import { type Container, firstRemedy, type Reports } from '../../workday/observation.ts';
import { drawPlan, formatScript, parseScript, type Script } from '../../workday/plan.ts';
import { factsOf, type Role, SIMPLEST } from '../../workday/project.ts';
import { releaseChecks, reportChecks, safetyChecks } from '../../workday/promises.ts';
import { shrink } from '../../workday/shrink.ts';

const project = { ...SIMPLEST, site: 'conf' } as const;

function container(role: Role, facts = {}): Container {
  const [{ release }] = newModel(project).environments;
  return {
    ...{
      id: role,
      startedAt: new Date(10).toISOString(),
      server: 'server1',
      service: `shop_${role}`,
      image: 'shop:1',
      mounts: {},
    },
    facts: { ...factsOf(release, role), rows: '1 2 3', overlap: '', ...facts },
  };
}

const [web, db] = [container('web'), container('db')];
const alerts = [{ timestamp: new Date(200_000).toISOString(), text: 'shop_db is unhealthy' }];
const status = { code: 1, output: 'shop_db is unhealthy' };

type Seen = Partial<Reports & { containers: Container[]; isServing: boolean; trouble: Partial<Trouble> }>;

function breaches({ containers = [web, db], isServing = true, trouble, ...reports }: Seen): string {
  const model = newModel(project);
  const [env] = model.environments;
  env.state = 'serving';
  if (trouble)
    model.trouble = {
      kind: 'sick-database',
      environments: [env],
      services: ['shop_db'],
      server: '',
      sinceMs: 5,
      ...trouble,
    };
  const now = { containers, rows: new Map([[env, [1, 3]]]), serving: isServing ? [env] : [] };
  return [
    ...safetyChecks(model, [web, db], now, new Set()),
    ...releaseChecks(model, now),
    ...reportChecks(
      model,
      now,
      { status: { code: 0, output: '' }, listed: containers, alerts: [], ...reports },
      0,
    ),
  ]
    .flatMap(({ holds, rule }) => (holds ? [] : rule))
    .join();
}

test('each check objects to its own breach, and to nothing else', () => {
  const emptied = [web, container('db', { rows: '' })];
  for (const [expected, seen] of [
    ['', {}],
    ['lost rows', { containers: [web, container('db', { rows: '1 2 33' })] }],
    ['lost rows', { containers: emptied, trouble: { kind: 'deleted-data' } }],
    ['', { containers: emptied, trouble: { kind: 'deleted-data', sinceMs: 20 } }],
    ['second writer', { containers: [web, container('db', { overlap: 'b started' })] }],
    ['wrong version', { containers: [container('web', { key: 'old' }), db] }],
    ['wrong files', { containers: [container('web', { page: '0' }), db] }],
    ['wrong containers', { containers: [web, web, db] }],
    ['wrong containers', { containers: [web, db, container('worker')] }],
    ['not serving', { isServing: false }],
    ['not serving', { containers: [{ ...web, facts: null }, db] }],
    ['touched', { containers: [web, { ...db, startedAt: new Date(11).toISOString() }] }],
    ['wrong ps', { listed: [{ ...web, image: 'shop:2' }, db] }],
    ['wrong ps', { listed: [db] }],
    ['false alarm', { status }],
    ['false alert', { alerts }],
    ['no alarm', { isServing: false, trouble: {} }],
    ['no alert', { isServing: false, trouble: { isAlertDue: true }, status }],
    ['', { isServing: false, trouble: { isAlertDue: true }, status, alerts }],
  ] satisfies [string, Seen][])
    assert.equal(breaches(seen), expected, JSON.stringify(seen));
});

test('a remedy is the first command that changes something', () => {
  assert.equal(
    firstRemedy('Fix: see "swarmd volume ls", or run "swarmd volume abandon a"\nNext: swarmd up'),
    'swarmd volume abandon a',
  );
  assert.equal(firstRemedy('To restore it: swarmd stack restore shop'), 'swarmd stack restore shop');
  assert.equal(firstRemedy('Why: swarmd cannot tell\nNext:   swarmd logs --tail 20 web'), undefined);
});

test('a seed repeats its day, and so does the printed script', () => {
  const scriptOf = (seed: number): Script => {
    const { parts, steps } = drawPlan(seed, 5);
    return { parts, steps: [...steps(newModel({ ...SIMPLEST, ...parts }))] };
  };
  for (let seed = 0; seed < 50; seed++)
    assert.deepEqual(parseScript(formatScript(scriptOf(seed))), scriptOf(seed));
  assert.notDeepEqual(scriptOf(1), scriptOf(2));
  assert.throws(() => parseScript('up lunch'), /"lunch" is not ACT/);
  assert.throws(() => parseScript('storage=floppy up'), /storage must be one of named/);
  assert.throws(() => parseScript('replicas=two up'), /must be a number/);
});

test('a failure shrinks to the acts and parts that it needs, within the limit of tries', async () => {
  const script = parseScript(
    'worker=true storage=bind replicas=2 up logs exec clone-again scale cp restart backup',
  );
  const fault: Fault = {
    rule: 'incomplete backup',
    key: '',
    detail: '',
    known: undefined,
    script,
    transcript: [],
  };
  let tries = 0;
  const play = async (one: Script): Promise<Fault[]> => {
    tries++;
    const isSame = /storage=bind.* up.*clone-again.*backup/.test(formatScript(one));
    return [{ ...fault, script: one, rule: isSame ? fault.rule : 'refused' }];
  };
  await shrink(fault, play, 3);
  assert.equal(tries, 3);
  assert.equal(
    formatScript((await shrink(fault, play, 12)).script),
    'storage=bind up:0 clone-again:0 backup:0',
  );
});

test('the workday test imports nothing from the source', () => {
  const sources = readSources('test/workday/**/*.ts');
  assert.ok(sources.length > 0);
  for (const { path, text } of sources) assert.doesNotMatch(text, /\.\.\/src\//, path);
});
