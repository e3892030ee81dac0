/** The export of every public compose file that loads gives the same objects again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../src/base/errors.ts';
import { exportStack } from '../../src/stacks/compose/export/export-stack.ts';
import type { StackPlan } from '../../src/stacks/compose/load-stack.ts';
import { serviceSpecFromDocker } from '../../src/http/docker/convert/service-spec.ts';
import { type Json, networkOfRequest } from '../support/docker/requests.ts';
import { assertRoundTrip } from '../support/export-round-trip.ts';
import { DIRECTORY, loadPublicFile } from '../support/fixtures/stack-files.ts';
import { dataPath, readVectors } from '../support/shared-data.ts';

interface PublicCase {
  readonly id: string;
  readonly file: string;
  readonly env: Record<string, string>;
  readonly deploy: { readonly exit: number; readonly requests?: readonly { path: string; body: Json }[] };
}

/** Drops nulls, as the API's reader does, and fills in the directory that the recording masks. */
function asReceived(body: Json): Json {
  return JSON.parse(
    JSON.stringify(body, (_key, value: unknown) => value ?? undefined).replaceAll('$CWD', DIRECTORY),
  ) as Json;
}

const directory = dataPath('compose');
const cases = directory === null ? null : readVectors<PublicCase>('stack-deploy');

test('public stacks survive an export', { skip: cases === null }, () => {
  let exported = 0;
  for (const { file, env } of cases ?? []) {
    let plan: StackPlan;
    try {
      plan = loadPublicFile(`${directory}/${file}`, env);
    } catch (error) {
      // compose-deploy.test.ts lists these, with their reasons.
      if (error instanceof SwarmdError && error.code === 'COMPOSE') continue;
      throw error;
    }
    assertRoundTrip(plan);
    exported++;
  }
  assert.ok(exported >= 80, `only ${exported} files load`);
});

test('stacks that `docker stack deploy` made are exported exactly, or with a warning', {
  skip: cases === null,
}, () => {
  const warnings = (cases ?? []).flatMap(({ id, deploy }) => {
    const bodies = (path: string) =>
      (deploy.requests ?? []).filter((one) => one.path === path).map(({ body }) => body);
    const services = bodies('/services/create').map((body) => serviceSpecFromDocker(asReceived(body)));
    if (deploy.exit !== 0 || services.length === 0) return [];
    const networks = bodies('/networks/create').map(networkOfRequest);
    return exportStack({ name: 'stack', services, networks, configs: [] }).warnings.map(
      (text) => `${id}: ${text}`,
    );
  });
  // Two services in each of these spread over `node.id`, which has no effect and which the loader omits.
  assert.deepEqual(
    warnings.map((text) => text.replace(/-.* its (\S+) exactly.*/, ' $1')),
    ['017', '017', '019', '019'].map((id) => `${id} deploy.placement.preferences`),
  );
});
