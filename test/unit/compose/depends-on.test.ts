import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { omitNewerSettings } from '../../../src/compat/stacks/older-clusters.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const OTHERS = 'services:\n  db: {image: i}\n  cache: {image: i}\n';
const web = (keys: string): string => `${OTHERS}  web:\n    image: i\n    ${keys}\n`;

/** The dependencies of `web`, as `SERVICE CONDITION [optional] [restart]`. */
function dependenciesOf(files: string | string[]): string[] {
  const { dependsOn = [] } = load(files).services.find(({ name }) => name === 'stack_web') ?? {};
  return dependsOn.map(
    ({ service, condition, required, restart }) =>
      `${service} ${condition}${required ? '' : ' optional'}${restart ? ' restart' : ''}`,
  );
}

describe('depends_on', () => {
  it('reads both syntaxes', () => {
    assert.deepEqual(dependenciesOf(web('depends_on: [db, cache, db]')), [
      'stack_cache started',
      'stack_db started',
    ]);
    const long =
      'depends_on: {db: {condition: service_healthy, restart: true}, cache: {condition: service_completed_successfully, required: false}}';
    assert.deepEqual(dependenciesOf(web(long)), [
      'stack_cache completed optional',
      'stack_db healthy restart',
    ]);
    assert.ok(load(web('depends_on: []')).services.every((spec) => !('dependsOn' in spec)));
  });

  it('is implied by links, unless it is written', () => {
    const keys = 'links: ["db:sql", cache]\n    depends_on: {cache: {condition: service_healthy}}';
    assert.deepEqual(dependenciesOf(web(keys)), ['stack_cache healthy', 'stack_db started restart']);
  });

  it('merges by name across files and extends', () => {
    const long = 'depends_on: {db: {condition: service_healthy, restart: true}}';
    const later = (list: string): string => `services: {web: {depends_on: ${list}}}`;
    const both = ['stack_cache started', 'stack_db healthy restart'];
    assert.deepEqual(dependenciesOf([web(long), later('[cache]')]), both);
    assert.deepEqual(dependenciesOf([web(long), later('[db]')]), ['stack_db started restart']);
    assert.deepEqual(dependenciesOf([web(long), later('!override [cache]')]), ['stack_cache started']);
    const extended = `${web('extends: base\n    depends_on: [cache]')}  base: {image: i, ${long}}`;
    assert.deepEqual(dependenciesOf(extended), both);
  });

  const errors: [keys: string, message: RegExp][] = [
    [
      'depends_on: [cach]',
      /^compose.yml:6: services.web.depends_on: there is no service "cach". Did you mean "cache"\?$/,
    ],
    ['depends_on: [web]', /^compose.yml:6: services.web.depends_on: dependency cycle: web -> web$/],
    [
      'depends_on: [a]\n  a: {image: i, links: [web]}',
      /^compose.yml:7: .*: dependency cycle: web -> a -> web$/,
    ],
    [
      'depends_on: [a]\n  a: {image: i, pid: "service:web"}',
      /^compose.yml:6: .*: dependency cycle: web -> a -> web$/,
    ],
    ['depends_on: db', /^compose.yml:6: .* must be a list or a mapping of services/],
    ['depends_on: {db: {condition: healthy}}', /^compose.yml:6: .* must be one of service_started/],
    ['depends_on: {db: {restrat: true}}', /^compose.yml:6: unknown key .* Did you mean "restart"/],
  ];
  for (const [keys, message] of errors)
    it(`rejects ${JSON.stringify(keys)}`, () =>
      assert.throws(() => load(web(keys)), { code: 'COMPOSE', message }));

  it('warns of what cannot hold as written', () => {
    const { warnings } = load(`services:
  db: {image: i, healthcheck: {disable: true}}
  seed: {image: i, restart: always}
  web:
    image: i
    depends_on:
      db: {condition: service_healthy}
      seed: {condition: service_completed_successfully}
      gone: {condition: service_started, required: false}`);
    assert.deepEqual(
      warnings.map(({ line }) => line).sort((a, b) => a - b),
      [3, 7, 9],
    );
  });

  it('reads a chain of 2,000 services, and names the cycle that closes it', () => {
    const chain = Array.from(
      { length: 1_999 },
      (_, i) => `  s${i}: {image: i, depends_on: [s${i + 1}]}\n`,
    ).join('');
    assert.equal(load(`services:\n${chain}  s1999: {image: i}`).services.length, 2_000);
    assert.throws(() => load(`services:\n${chain}  s1999: {image: i, depends_on: [s0]}`), {
      message: /^compose.yml:2001: .*cycle: s0 -> s1 -> .* -> s1999 -> s0/,
    });
  });

  it('is omitted with a warning for a cluster that cannot store it', () => {
    const { services, warnings } = omitNewerSettings(load(web('depends_on: [db]')).services);
    assert.deepEqual(services, load(web('')).services);
    assert.match(warnings.join(), /^service stack_web: depends_on is ignored until/);
  });
});
