/**
 * No key of Compose's schema is dropped in silence: it changes the stack, or causes a warning or an error.
 *
 * @needs compose
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { load } from '../../support/fixtures/stack-files.ts';

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
}

/** The JSON schema that is embedded in the `docker-compose` executable. */
function embeddedSchema(): Schema {
  const paths = (process.env['PATH'] ?? '').split(delimiter).map((one) => join(one, 'docker-compose'));
  const program = readFileSync(paths.find(existsSync) ?? assert.fail('docker-compose is not in PATH'));
  const id = program.indexOf('"compose_spec.json"');
  return JSON.parse(program.toString('utf8', program.lastIndexOf('{', id), program.indexOf('\n}', id) + 2));
}

const root = embeddedSchema();

function forms(schema: Schema): Schema[] {
  if (schema.$ref === undefined) return schema.oneOf?.flatMap(forms) ?? [schema];
  return forms(
    schema.$ref
      .split('/')
      .slice(1)
      .reduce((node, key) => Reflect.get(node, key), root),
  );
}

/** Every key that has no keys below it, with the values of its `enum`. `k` is a user's name and `0` a list's item. */
function leaves(schema: Schema, path: readonly string[]): { path: readonly string[]; values: unknown[] }[] {
  const below = forms(schema).flatMap(({ properties = {}, patternProperties = {}, items }) => [
    ...Object.entries(properties).flatMap(([key, inner]) => leaves(inner, [...path, key])),
    ...Object.entries(patternProperties).flatMap(([key, inner]) =>
      key === '^x-' ? [] : leaves(inner, [...path, 'k']),
    ),
    ...(items === undefined ? [] : leaves(items, [...path, '0'])),
  ]);
  return below.length > 0 ? below : [{ path, values: forms(schema).flatMap((form) => form.enum ?? []) }];
}

/** A valid value of each mapping that needs some keys, by its path. */
const REQUIRED: Readonly<Record<string, object>> = {
  'include.0': { path: 'other.yml' },
  'services.k.build': { context: '.' },
  'services.k.build.secrets.0': { source: 'k' },
  'services.k.build.ulimits.k': { soft: 1, hard: 9 },
  'services.k.configs.0': { source: 'k' },
  'services.k.secrets.0': { source: 'k' },
  'services.k.ports.0': { target: 80 },
  'services.k.devices.0': { source: '/dev/a' },
  'services.k.env_file.0': { path: 'a.env' },
  'services.k.ulimits.k': { soft: 1, hard: 9 },
  'services.k.volumes.0': { type: 'volume', source: 'k', target: '/t' },
  'services.k.deploy.resources.reservations.devices.0': { capabilities: ['gpu'] },
  'services.k.deploy.resources.reservations.generic_resources.0.discrete_resource_spec': {
    kind: 'a',
    value: 1,
  },
  'networks.k.ipam.config.0': { subnet: '10.9.0.0/16' },
};
const BASE = {
  services: { k: { image: 'x', networks: { k: {} }, volumes: [REQUIRED['services.k.volumes.0']] } },
  networks: { k: {} },
  volumes: { k: {} },
  secrets: { k: { file: 'a.env' } },
  configs: { k: { file: 'a.env' } },
};
const FILES = { '/cwd/a.env': 'A="1"', '/cwd/other.yml': 'services: {o: {image: x, volumes: [./d:/d]}}' };
const SAMPLES: readonly unknown[] = [true, false, 3, 'word', '70s', '64m', '10.9.1.0/24', '10.9.0.9', 'a=b'];

/** Keys that need no setting and no warning, with the reason. */
const SATISFIED: Readonly<Record<string, string>> = {
  name: "the caller's name takes precedence",
  'services.k.attach': "deploying attaches to no service's output",
  'services.k.expose.0': "every port is reachable on a service's networks",
};

/** `node` with `value` at `path`; undefined removes the key. */
function withValue(node: unknown, path: readonly string[], value: unknown, at = ''): unknown {
  const [key, ...rest] = path;
  if (key === undefined) return value;
  const own = typeof node === 'object' && node !== null ? node : (REQUIRED[at] ?? {});
  const inner = withValue(Reflect.get(own, key), rest, value, at === '' ? key : `${at}.${key}`);
  return key === '0' ? [inner].filter((item) => item !== undefined) : { ...own, [key]: inner };
}

function outcome(file: unknown): string | SwarmdError {
  try {
    const plan = load(JSON.stringify(file), { files: FILES });
    return JSON.stringify(plan, (_key, value: unknown) => (value instanceof Set ? [...value] : value));
  } catch (error) {
    if (error instanceof SwarmdError) return error;
    throw error;
  }
}

test("every key of Compose's schema is known, and has an effect or is reported", () => {
  const all = leaves(root, []);
  assert.ok(all.length > 250, `only ${all.length} keys were found in the schema`);
  const silent: string[] = [];
  for (const { path, values } of all) {
    // `required` only matters for a file that is missing.
    const isOfFile = path.join('.') === 'services.k.env_file.0.required';
    const base = isOfFile ? withValue(BASE, path.with(-1, 'path'), 'missing.env') : BASE;
    const without = outcome(withValue(base, path, undefined));
    const outcomes = (values.length > 0 ? values : SAMPLES).map((value) =>
      outcome(withValue(base, path, value)),
    );
    for (const one of outcomes)
      if (one instanceof SwarmdError) assert.doesNotMatch(one.message, /unknown key/);
    const accepted = outcomes.filter((one) => typeof one === 'string');
    // A warning about the key, or about a section that it is in.
    const keys = path.map((_, i) =>
      path
        .slice(0, i + 1)
        .join('.')
        .replaceAll('.0', '[0]'),
    );
    const isReported = (plan: string): boolean => keys.some((key) => plan.includes(`"key":"${key}"`));
    if (accepted.length > 0 && accepted.every((plan) => plan === without && !isReported(plan)))
      silent.push(path.join('.'));
  }
  assert.deepEqual([...new Set(silent)].sort(), Object.keys(SATISFIED).sort());
});
