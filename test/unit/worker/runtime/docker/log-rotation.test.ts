import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import { LogRotation } from '../../../../../src/worker/runtime/docker/log-rotation.ts';

type LogConfig = NonNullable<Dockerode.HostConfig['LogConfig']>;

const ROTATED = { Type: 'json-file', Config: { 'max-size': '10m', 'max-file': '3' } };

function setUp(defaults: LogConfig) {
  const engine = { defaults, created: 0, deleted: 0 };
  const rotation = new LogRotation({
    create: () => Promise.resolve({ id: String(++engine.created), warnings: [] }),
    inspect: () =>
      Promise.resolve({ HostConfig: { LogConfig: engine.defaults } } as Dockerode.ContainerInspectInfo),
    delete: async () => {
      engine.deleted++;
    },
  });
  const configOf = async (LogConfig?: LogConfig): Promise<unknown> => {
    const body = { Image: 'app', HostConfig: { ...(LogConfig && { LogConfig }) } };
    const plan = { name: 'web.1', body, furtherNetworks: [], files: [] };
    return (await rotation.apply(plan, new AbortController().signal)).body.HostConfig?.LogConfig;
  };
  return { engine, rotation, configOf };
}

test('a log without any setting is rotated, and the engine is asked once until it restarts', async () => {
  const { engine, rotation, configOf } = setUp({ Type: 'json-file', Config: {} });
  assert.deepEqual([await configOf(), await configOf({ Type: '', Config: {} })], [ROTATED, ROTATED]);
  assert.deepEqual([engine.created, engine.deleted], [1, 1]);
  engine.defaults = { Type: 'json-file', Config: { 'max-size': '1g' } };
  rotation.forgetDefaults();
  assert.equal(await configOf(), undefined);
});

test("a service's setting and an engine's driver are left alone", async () => {
  const { configOf } = setUp({ Type: 'json-file', Config: {} });
  for (const own of [
    { Type: 'json-file', Config: {} },
    { Type: '', Config: { 'max-size': '1m' } },
  ])
    assert.deepEqual(await configOf(own), own);
  assert.equal(await setUp({ Type: 'journald', Config: {} }).configOf(), undefined);
});
