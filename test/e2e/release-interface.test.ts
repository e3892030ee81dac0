/**
 * Nothing of a release's interface is missing, and its command line and typed client work with this daemon.
 * @needs hosts release restic
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { waitFor } from '../support/wait.ts';
import type { connectApi } from '../../src/http/client.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import {
  commandOf,
  editedCopy,
  importFrom,
  isAtLeast,
  type Release,
  releases,
  releaseTree,
} from '../support/release.ts';
import { swarmdCommand } from '../support/swarmd-command.ts';
import type { Daemon } from './lib/daemon.ts';
import {
  currentInterface,
  type Facts,
  loadedFiles,
  missingFacts,
  releasedInterface,
} from './lib/declared-interface.ts';
import { makeTestBed, type TestBed } from './lib/hosts.ts';
import { restartWith, startRichRelease, subscribeFramework } from './lib/rich-state.ts';
import { dockerRoutes, servedInterface } from './lib/served-interface.ts';

const current = await currentInterface();

type Edit = readonly [before: string, after: string];

function prepend(addition: string, text: string): Edit {
  return [text, `${addition} ${text}`];
}

/** A release that had one more of everything: the comparisons must find each of these missing today. */
function richerCopy(release: Release, target: string): string {
  const shape = `'cluster.inspect': { ${release === '0.1.0' ? 'about' : 'summary'}:`;
  const command = "program.sub('lost', '').value('--gone <x>', process.env.SWARMD_GONE ?? '');";
  const dockerRoute: Edit = ["'GET /swarm':", "'GET /gone': 'cluster.inspect', 'GET /swarm':"];
  const lostCommand: Edit = ['  registerCompletion(program, run);', command];
  const goneKey: Edit = ["known: ['max_moves',", "known: ['gone', 'max_moves',"];
  // Commands are loaded on demand, and settings and methods have one declaration each.
  const declaredOnce = (handler: string): Edit[] => [
    prepend(command, '  withConfigFile(withConnectionFlags(program), run.cli);'),
    prepend("gone: { key: 'gone', value: integer(1, 2) },", "maxMoves: { key: 'max_moves',"),
    dockerRoute,
    prepend("'cluster.gone': onManager('viewer', 'read'),", "'cluster.inspect': onManager<"),
    prepend("'cluster.gone': { run: () => null, visibility: 'public' },", handler),
  ];
  const ofLayout: Record<Release, readonly Edit[]> = {
    '0.1.0': [lostCommand, goneKey],
    // Every operation is in the table of permissions.
    '0.2.0': [
      lostCommand,
      goneKey,
      dockerRoute,
      prepend("'cluster.gone': ['viewer', 'read'],", "'cluster.inspect': ['viewer',"),
    ],
    '0.3.0': declaredOnce("'cluster.inspect': { run:"),
    '0.4.0': declaredOnce("'cluster.inspect': {\n"),
  };
  return editedCopy(releaseTree(release), target, [
    ...ofLayout[release],
    ['export const metricDefinitions = {', "export const metricDefinitions = { swarmd_gone: gauge(''),"],
    ['{ Mode: text, Ports:', '{ Gone: list(text), Mode: text, Ports:'],
    ['"scripts": {', '"scripts": { "gone": "",'],
    ['export function connectApi', 'export const gone = 1;\nexport function connectApi'],
    [shape, `'cluster.gone': { summary: '', parameters: {} }, ${shape}`],
    ["    nodes: view.count('node'),", "nodes: view.count('node'), gone: 1,"],
    [
      "  ['GET', '/swarm', inspectSwarm],",
      "['GET', '/swarm', inspectSwarm], ['GET', '/gone', inspectSwarm],",
    ],
    ['    RootRotationInProgress:', 'Gone: true, RootRotationInProgress:'],
  ]);
}

for (const release of releases) describe(release, () => interfaceTests(release));

function interfaceTests(release: Release): void {
  const released = releaseTree(release);
  let bed: TestBed;
  let manager: Daemon;
  let richer: string;
  let served: Record<'released' | 'richer' | 'current', Facts>;

  after(() => bed.remove());
  before(async () => {
    bed = await makeTestBed({ hosts: 1 });
    ({ manager } = await startRichRelease(bed, release));
    richer = richerCopy(release, join(bed.directory, 'richer'));
    const routes = await dockerRoutes(richer, release);
    const releasedRoutes = routes.filter(([, path]) => path !== '/gone');
    const ofRelease = await servedInterface(manager, releasedRoutes);
    await restartWith(manager, commandOf(richer));
    const ofRicher = await servedInterface(manager, routes);
    await restartWith(manager, swarmdCommand);
    served = { released: ofRelease, richer: ofRicher, current: await servedInterface(manager, routes) };
  });

  test('commands, flags, variables, metrics, compose keys, request fields, scripts and client exports are kept', async () => {
    assert.deepEqual(missingFacts(await releasedInterface(released, release), current), []);
  });

  test('routes, methods, parameters and the fields of responses are kept, in both APIs', () => {
    // The bounds that have changed allow more: a service may scale to zero, a stack may have a longer name, and a
    // redirect needs no port.
    const name = '.components.schemas.StackDefinition.properties.name.pattern ^[a-zA-Z0-9][a-zA-Z0-9_.-]';
    const least = '.components.schemas.ServiceSpec.properties.autoscale.properties.min.minimum';
    const ports = ['ServiceSpec', 'StackDefinition.properties.services.items'].map(
      (spec) => `.components.schemas.${spec}.properties.routes.items.properties.targetPort.minimum`,
    );
    // A corrected result: an overlay showed no containers.
    const containers = 'GET /networks/:id .Containers';
    const formerBounds: Record<Release, readonly string[]> = {
      '0.1.0': [`${least} 1`],
      '0.2.0': [`${ports[0]} 1`, `${name}{0,62}$`, `${ports[1]} 1`],
      '0.3.0': [],
      '0.4.0': [],
    };
    assert.deepEqual(missingFacts(served.released, served.current), [
      ...formerBounds[release].map((fact) => `description: ${fact}`),
      ...(isAtLeast(release, '0.4.0') ? [] : [`docker: ${containers} null`]),
    ]);
    assert.ok(served.current['docker']?.some((fact) => fact.startsWith(`${containers}.`)));
    for (const port of ports) assert.ok(served.current['description']?.includes(`${port} 0`));
    assert.ok(served.current['description']?.includes(`${least} 0`));
    assert.ok(served.current['description']?.includes(`${name}{0,159}$`));
  });

  test('each comparison finds what is missing', async () => {
    const missing = [
      ...missingFacts(await releasedInterface(richer, release), current),
      ...missingFacts(served.richer, served.current),
    ];
    const expected = [
      'commands: swarmd lost takes 0 arguments',
      'commands: swarmd lost --gone VALUE',
      'environment: SWARMD_GONE',
      'metrics: gauge swarmd_gone{}',
      'compose: rebalanceKeys reads gone',
      'docker requests: swarm.ServiceSpec.EndpointSpec.Gone[] string',
      'package: scripts gone',
      'client: gone',
      'description: .paths./swarmd/v1/cluster.gone.post.operationId cluster.gone',
      'responses: /swarmd/v1/cluster.inspect .gone number',
      'docker: GET /gone returns 200',
      'docker: GET /swarm .Gone boolean',
    ];
    assert.deepEqual(
      expected.filter((fact) => !missing.includes(fact)),
      [],
    );
  });

  test('lists print the same with the command line of the release', async () => {
    const later = [
      ...(isAtLeast(release, '0.2.0') ? ['grant', 'quota'] : []),
      ...(isAtLeast(release, '0.3.0') ? ['backup-target'] : []),
    ];
    for (const list of ['node', 'service', 'stack', 'network', ...later]) {
      const outputs: string[] = [];
      for (const command of [swarmdCommand, commandOf(released)]) {
        manager.command = command;
        outputs.push(await manager.run(list, 'ls'));
      }
      assert.equal(outputs[0], outputs[1]);
    }
  });

  test('the command line of the release drives this daemon', async () => {
    manager.command = commandOf(released);
    await manager.run('service', 'create', '-d', '--runtime', 'process', '--name', 'old', 'sleep', '600');
    await manager.run('service', 'update', '-d', '--replicas', '2', 'old');
    await manager.waitForRunning('old', 2);
    assert.equal(await manager.run('exec', 'old.1', 'echo', 'inside'), 'inside\n');
    await waitFor('the output of shop_web', async () =>
      (await manager.run('service', 'logs', 'shop_web')).includes('hello'),
    );
    await manager.run('service', 'rm', 'old');
    assert.partialDeepStrictEqual(await manager.cli(['service', 'inspect', 'absent']), { code: 1 });
  });

  test('the typed client of the release drives this daemon', async () => {
    const client = await importFrom<{ connectApi: typeof connectApi }>(released, 'src/http/client.ts');
    const api = client.connectApi(`unix://${manager.socketPath}`);
    after(() => api.close());
    const options = { signal: AbortSignal.timeout(20_000) };
    const spec = { name: 'typed', labels: {}, data: 'eA==' };
    const { id } = await api.call('config.create', { spec }, options);
    assert.partialDeepStrictEqual(await api.call('config.inspect', { ref: id }, options), { spec });
    await assert.rejects(api.call('config.create', { spec }, options), { code: 'ALREADY_EXISTS' });
  });

  if (release === '0.1.0') return;

  test('the framework client of the release resumes its framework', async () => {
    const { id } = await manager.call('framework.inspect', { ref: 'batch' });
    assert.equal(await subscribeFramework(manager, release), id);
  });

  test("the release's compose, Kubernetes and Marathon files mean the same", async () => {
    assert.partialDeepStrictEqual(
      await loadedFiles(projectRoot, released),
      await loadedFiles(released, released),
    );
  });
}
