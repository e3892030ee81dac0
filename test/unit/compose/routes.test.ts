import assert from 'node:assert/strict';
import { test } from 'node:test';
import { composePath } from '../../../src/presentation/stack-changes.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { exportStack } from '../../../src/stacks/compose/export/export-stack.ts';
import { routeText } from '../../../src/stacks/compose/export/routes.ts';
import { runningStack } from '../../../src/stacks/compose/export/running-stack.ts';
import type { StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import type { ConfigId } from '../../../src/model/ids.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { serviceFields } from '../../../src/stacks/plan/fields.ts';
import { withFileReferences } from '../../../src/stacks/plan/file-versions.ts';
import { omitNewerSettings } from '../../../src/compat/stacks/older-clusters.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const FILES = 'secrets: {users: {content: x}, tls: {external: true}}\nconfigs: {page: {content: back soon}}';

/** The first route is in line 5. */
const file = (...lines: readonly string[]): string =>
  `services:\n  web:\n    image: app\n    x-routes:\n${lines.map((line) => `      ${line}\n`).join('')}${FILES}`;

const webOf = ({ services }: StackPlan) => services.find(({ name }) => name === 'stack_web') as ServiceSpec;
const texts = (plan: StackPlan) => webOf(plan).routes?.map(routeText);

test('both forms have the same options, and name files by their keys', () => {
  const env = { HOST: 'Shop.test', DOWN: 'false' };
  const short = load(
    file('- ${HOST}/api=80,strip-prefix,cert=tls,allow=10.0.0.0/8,basic-auth=users,maintenance=page'),
    { env },
  );
  const long = load(
    file(
      '- url: ${HOST}/api',
      '  port: 80',
      '  strip_prefix: true',
      '  sticky: ${DOWN}',
      '  cert: tls',
      '  allow: [10.0.0.0/8]',
      '  basic_auth: users',
      '  maintenance: page',
    ),
    { env },
  );
  assert.deepEqual(texts(short), [
    'https://shop.test/api=80,strip-prefix,cert=tls,allow=10.0.0.0/8,basic-auth=stack_users,maintenance=stack_page',
  ]);
  assert.deepEqual(long.services, short.services);
  assert.deepEqual([...short.warnings, ...long.warnings], []);
});

test('errors have the file and line', () => {
  for (const [lines, message] of [
    [['- a.test=80', '- a.test'], /compose\.yml:6.*x-routes\[1\]: "a\.test" needs the port/],
    [['- a.test=80', '- http://A.test/=81'], /compose\.yml:6.*a\.test\/ is listed twice/],
    [
      ['- a.test=80,basic-auth=user'],
      /compose\.yml:5.*"user" is not declared under top-level `secrets`. Did you mean "users"/,
    ],
    [['- a.test=80,timeout=0'], /compose\.yml:5.*x-routes\[0\]: option "timeout": expected 1ms to/],
    [['- url: a.test'], /compose\.yml:5.*needs a `port`/],
    [['- port: 80'], /compose\.yml:5.*needs a `url`/],
    [
      ['- url: a.test', '  port: 80', '  max_body: lots'],
      /compose\.yml:7.*x-routes\[0\]\.max_body: "lots" is not a size/,
    ],
    [['- url: a.test', '  port: 80', '  basic-auth: users'], /compose\.yml:7.*Did you mean "basic_auth"/],
    [['- url: a.test', '  port: 80', '  allow: []'], /compose\.yml:7.*allow is empty/],
    [['- url: a.test', '  port: 80', '  basic_auth: ${UNSET}'], /compose\.yml:7.*basic_auth: needs a value/],
    [['- url: a.test', '  port: 80', '  basic_auth:'], /compose\.yml:7.*basic_auth/],
    [['- a.test=80', '- b.test=80,allow=nowhere'], /compose\.yml:6.*x-routes\[1\].*nowhere/],
  ] as const)
    assert.throws(() => load(file(...lines)), message);
});

test('under deploy the key is ignored with a warning', () => {
  const plan = load('services: {web: {image: app, deploy: {x-routes: [a.test=80]}}}');
  assert.match(plan.warnings[0]?.message ?? '', /write x-routes of the service/);
});

test('a later file, and a service that extends, replace the route with the same host and path', () => {
  const base = file('- a.test=80,sticky', '- a.test/api=81');
  const expected = ['http://a.test=90', 'https://a.test/api=81', 'https://b.test=82'];
  const routes = 'x-routes: [{url: "http://A.test/", port: 90}, b.test=82]';
  assert.deepEqual(texts(load([base, `services: {web: {${routes}}}`])), expected);
  const extending = `services: {web: {extends: {file: base.yml, service: web}, ${routes}}}`;
  assert.deepEqual(texts(load(extending, { files: { '/cwd/base.yml': base } })), expected);
  assert.equal(texts(load([base, 'services: {web: {x-routes: !reset []}}'])), undefined);
});

test('a file that a route uses stays when the other service that uses it is disabled', () => {
  const disabled = 'services: {tool: {image: app, profiles: [x], secrets: [users], configs: [page]}}';
  const plan = load([
    file('- a.test=80,basic-auth=users', '- {url: b.test, port: 80, maintenance: page}'),
    disabled,
  ]);
  assert.deepEqual(
    [...plan.secrets, ...plan.configs].map(({ name }) => name),
    ['stack_users', 'stack_page'],
  );
});

test('an export has the text of a maintenance page, without its version', () => {
  const plan = load(file('- a.test=80,maintenance=page'));
  const services = withFileReferences(plan.services, (_kind, name) => `${name}.v2`);
  const stack = runningStack('stack', {
    services: services.map((spec) => ({ spec, pendingDelete: false })),
    networks: [],
    configs: plan.configs.map((spec) => ({
      id: 'c' as ConfigId,
      spec: { ...spec, name: `${spec.name}.v2` },
    })),
  });
  const { text, warnings } = exportStack({ ...stack, networks: toDefinition(plan).networks });
  assert.deepEqual(warnings, []);
  assert.deepEqual(load(text).configs, plan.configs);
  assert.deepEqual(texts(load(text)), texts(plan));
});

test('a diff has one entry for each route that differs', () => {
  const before = webOf(load(file('- a.test=80', '- a.test/myApi=80', '- b.test=80')));
  const after = webOf(load(file('- a.test=80', '- a.test/myApi=80,maintenance', '- c.test=80')));
  assert.deepEqual(
    serviceFields(before, after).map(({ path }) => composePath(path)),
    ['x-routes[a.test/myApi]', 'x-routes[b.test/]', 'x-routes[c.test/]'],
  );
});

test('a cluster that cannot store routes deploys the rest, with a warning', () => {
  const { services, warnings } = omitNewerSettings(load(file('- a.test=80')).services, 1);
  assert.equal(services[0]?.routes, undefined);
  assert.match(warnings.join(), /x-routes is ignored until the cluster is at feature level 5/);
});
