import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { type Entrances, NO_PORT } from '../../../../src/model/network/entrances.ts';
import { HOST, listen, Rig, routingOf, until } from '../../../support/router/rig.ts';

test("routes with one target reach an old task's two servers, also with requests that were held", async (t) => {
  const ports = await Promise.all(
    [80, 90].map(async (targetPort) => {
      const server = createServer((_, response) => response.end(String(targetPort)));
      return { protocol: 'tcp', targetPort, hostPort: await listen(t, server) } as const;
    }),
  );
  const routes = [{ path: '/a' }, { path: '/b' }];
  const rig = await Rig.start(t, { routes });
  const serve = (a: number, b: number): void => {
    const entrances: Entrances = { [`${HOST}/a`]: a, [`${HOST}/b`]: b };
    const routing = routingOf({ routes, tasks: [1] });
    const endpoints = new Map(
      Array.from(routing.endpoints, ([id, one]) => [id, { ...one, ports, entrances }]),
    );
    rig.router.update({ ...routing, endpoints });
  };
  const answers = (): Promise<string[]> =>
    Promise.all(routes.map(async ({ path }) => (await rig.fetch({ path })).body));
  const early = answers();
  await until(t, () => rig.held === 2);
  serve(90, 80);
  assert.deepEqual(await early, ['90', '80']);
  serve(80, NO_PORT);
  const late = answers();
  await until(t, () => rig.held === 1);
  serve(80, 80);
  assert.deepEqual(await late, ['80', '80']);
});
