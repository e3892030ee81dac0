/** A service that 0.1.0 deployed keeps its data and its restart policy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { keepFormerValues } from '../../../src/compat/stacks/former-values.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const db = (mount: string): string => `services: {db: {image: d, volumes: [${mount}]}}\n`;
const external = (name: string): string => `${db('"data:/d"')}volumes: {data: {external: {name: "${name}"}}}`;
const PROJECT = '${COMPOSE_PROJECT_NAME:-app}';
const INCLUDE = 'include: [sub/db.yml]';

for (const [text, included, former, present] of [
  [db(`"/srv/${PROJECT}:/d"`), '', '/srv/app', '/srv/stack'],
  [db(`{type: bind, source: "./${PROJECT}", target: /d}`), '', '/cwd/app', '/cwd/stack'],
  [external(PROJECT), '', 'app', 'stack'],
  [INCLUDE, db('".data:/d"'), '/cwd/.data', '/cwd/sub/.data'],
  [INCLUDE, db('{type: bind, source: data, target: /d}'), '/cwd/data', '/cwd/sub/data'],
  [INCLUDE, db(`"./${PROJECT}:/d"`), '/cwd/sub/app', '/cwd/sub/stack'],
] as const) {
  test(`a deployed mount of ${former} does not become ${present}`, () => {
    const definition = toDefinition(load(text, { files: { '/cwd/sub/db.yml': included } }));
    const deployed = load(former.startsWith('/') ? db(`"${former}:/d"`) : external(former)).services;
    const outcomes = [deployed.map((spec) => ({ spec })), []].map((existing) => {
      const kept = keepFormerValues(definition, existing);
      return [kept.definition.services[0]?.task.container.mounts[0]?.source, kept.warnings.length];
    });
    assert.deepEqual(outcomes, [
      [former, 1],
      [present, 0],
    ]);
  });
}

test('an included bind that both readings agree on has no former value', () => {
  assert.deepEqual(load(INCLUDE, { files: { '/cwd/sub/db.yml': db('"./a:/a", "/b:/b"') } }).formerValues, []);
});

test('an empty restart means no, as in Compose and 0.1.0', () => {
  const [job] = load('services: {job: {image: j, restart: "${RESTART:-}"}}').services;
  assert.equal(job?.task.restart.condition, 'none');
});
