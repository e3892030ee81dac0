/** Probes in compose files and flags yield the same spec, and invalid ones are rejected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseProbe } from '../../../src/cli/flags/probe.ts';
import type { Probe, Probes } from '../../../src/model/spec.ts';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { TestCli } from '../../support/cli.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const compose = (probes: string): Probes | undefined =>
  load(`services: {web: {image: nginx, x-probes: ${probes}}}`).services[0]?.task.container.probes;

test('a compose file and a flag yield the same probes', () => {
  const cases: [yaml: string, flag: string, probe: Probe][] = [
    ['{http: 8080}', 'http:8080', { action: { kind: 'http', port: 8_080 } }],
    [
      '{http: {port: 8443, path: "/health?full=1", scheme: https, status: 200-299, headers: {X-Probe: "a, b"}}, interval: 5s}',
      'interval=5s,status=200-299,header=X-Probe:a; b,https:8443/health?full=1',
      {
        action: {
          kind: 'http',
          port: 8_443,
          path: '/health?full=1',
          scheme: 'https',
          headers: { 'X-Probe': 'a, b' },
          statusMin: 200,
          statusMax: 299,
        },
        intervalMs: 5_000,
      },
    ],
    [
      '{tcp: 5432, initial_delay: 2s, timeout: 500ms, failure_threshold: 5, success_threshold: 2}',
      'delay=2s,timeout=500ms,failures=5,successes=2,tcp:5432',
      {
        action: { kind: 'tcp', port: 5_432 },
        initialDelayMs: 2_000,
        timeoutMs: 500,
        failureThreshold: 5,
        successThreshold: 2,
      },
    ],
    [
      '{exec: "pg_isready -U \'the app\', really"}',
      "exec:pg_isready -U 'the app', really",
      { action: { kind: 'exec', command: ['pg_isready', '-U', 'the app,', 'really'] } },
    ],
  ];
  for (const [yaml, flag, probe] of cases) {
    assert.deepEqual(compose(`{readiness: ${yaml}}`), { readiness: probe });
    // A comma ends an option of the flag.
    const written = JSON.parse(JSON.stringify(probe).replace('"a, b"', '"a; b"')) as Probe;
    assert.deepEqual(parseProbe('readiness-probe', flag), written);
  }
});

test('a service keeps, changes and loses its probes', async () => {
  const cli = new TestCli();
  const run = async (...args: string[]): Promise<Probes | undefined> => {
    const { exitCode, stderr } = await cli.run('service', ...args);
    assert.equal(exitCode, 0, stderr);
    return cli.api.services[0]?.spec.task.container.probes;
  };
  const [readiness, liveness] = [
    { action: { kind: 'tcp', port: 80 } },
    { action: { kind: 'tcp', port: 81 } },
  ] as const;
  const probes = ['--readiness-probe', 'tcp:80', '--liveness-probe', 'tcp:81'];
  assert.deepEqual(await run('create', '-d', '--name', 'web', ...probes, 'nginx'), { readiness, liveness });
  assert.deepEqual(await run('update', '-d', '--hostname', 'h', 'web'), { readiness, liveness });
  assert.deepEqual(await run('update', '-d', '--readiness-probe', 'off', 'web'), { liveness });
  assert.equal(await run('update', '-d', '--liveness-probe', 'off', 'web'), undefined);
});

test('invalid probes are rejected by name', () => {
  for (const [yaml, message] of [
    ['{ready: {tcp: 80}}', /unknown key "services\.web\.x-probes\.ready"/],
    ['{liveness: {}}', /needs one of `http`, `tcp`, `grpc` and `exec`/],
    ['{liveness: {tcp: 80, http: 80}}', /needs one of/],
    ['{liveness: {http: {path: /}}}', /needs a `port`/],
    ['{liveness: {http: {port: 80, status: ok}}}', /a status or a range/],
  ] as const) {
    assert.throws(() => compose(yaml), message);
  }
  for (const flag of ['', 'tcp:http', 'pace=5s,tcp:80', 'status=200,tcp:80', 'failures=0,tcp:80', 'http:']) {
    assert.throws(() => parseProbe('liveness-probe', flag), /--liveness-probe/);
  }
  const reasonOf = (probes: unknown): string => {
    const parsed = parseServiceSpec({ name: 'web', task: { container: { image: 'nginx', probes } } });
    return parsed.ok ? '' : parsed.reason;
  };
  const tcp = { action: { kind: 'tcp', port: 80 } };
  assert.equal(reasonOf({ readiness: { ...tcp, successThreshold: 3 } }), '');
  for (const [probes, message] of [
    [{ liveness: { ...tcp, successThreshold: 3 } }, /successThreshold: must be 1/],
    [{ liveness: { ...tcp, intervalMs: 5 } }, /intervalMs: 5 is below the minimum of 100 ms/],
    [{ liveness: { action: { kind: 'exec', command: [] } } }, /no command to run/],
    [{ liveness: { action: { kind: 'http', port: 80, path: 'x' } } }, /must begin with \//],
    [{ liveness: { action: { kind: 'http', port: 80, statusMin: 500 } } }, /no status would pass/],
  ] as const) {
    assert.match(reasonOf(probes), message);
  }
});

test('artifacts can be set in a compose file and by flags', async () => {
  const [jar, site, app] = [
    { source: 'https://example.com/app.jar', sha256: 'ab', unpack: false },
    { source: '/cwd/site', target: 'www' },
    { source: 'config:app' },
  ];
  const yaml = `
configs: {app: {content: x}}
services:
  web:
    runtime: process
    command: java -jar app.jar
    configs: [app]
    x-artifacts:
      - {source: "https://example.com/app.jar", sha256: ab, unpack: false}
      - {source: ./site, target: www}
      - config:app`;
  const ofStack = { source: 'config:stack_app' };
  assert.deepEqual(load(yaml).services[0]?.task.container.artifacts, [jar, site, ofStack]);
  const cli = new TestCli();
  const run = async (...args: string[]): Promise<unknown> => {
    const { exitCode, stderr } = await cli.run('service', ...args);
    assert.equal(exitCode, 0, stderr);
    return cli.api.services[0]?.spec.task.container.artifacts;
  };
  const flags = [
    '--artifact',
    'source=https://example.com/app.jar,sha256=ab,unpack=false',
    '--artifact',
    'config:app',
  ];
  const create = ['create', '-d', '--name', 'web', '--runtime', 'process', ...flags, 'java'];
  assert.deepEqual(await run(...create), [jar, app]);
  const change = ['--artifact-rm', 'config:app', '--artifact-add', 'source=/cwd/site,target=www'];
  assert.deepEqual(await run('update', '-d', ...change, 'web'), [jar, site]);
});
