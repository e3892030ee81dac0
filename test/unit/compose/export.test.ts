import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import * as fc from 'fast-check';
import * as z from 'zod';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { exportStack } from '../../../src/stacks/compose/export/export-stack.ts';
import type { ContainerSpec, ServiceSpec } from '../../../src/model/spec.ts';
import { serviceSpecSchema } from '../../../src/model/validation/service-schema.ts';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { pinServices } from '../../../src/registry/pin-images.ts';
import { assertRoundTrip } from '../../support/export-round-trip.ts';
import { aService } from '../../support/fixtures/builders.ts';
import { load } from '../../support/fixtures/stack-files.ts';
import { allEntries } from '../../../src/model/settings/entries.ts';

const full = load(readFileSync(new URL('../../support/fixtures/every-key.yml', import.meta.url), 'utf8'));
/** Keys that earlier releases lack. Their tests read every-key.yml too. */
const newer =
  load(`services: {web: {image: "app:1", volumes: ["cache:/a", "media:/b"], x-hooks: {post_start: {commands: [
  {command: [touch, up], user: root, working_dir: /tmp, environment: [A=1]}]}}}}
volumes: {cache: {x-backup: false}, media: {x-backup: {exclude: [tmp]}}}`);
const plain = load('services: {web: {image: "app:1"}}');
const web = plain.services[0] as ServiceSpec;

function withContainer(spec: ServiceSpec, changes: Partial<ContainerSpec>): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, ...changes } } };
}

const exported = (...services: ServiceSpec[]) => exportStack({ ...toDefinition(plain), services });

test('a file with every key comes back as the same objects, without its secrets', () => {
  assertRoundTrip(newer);
  const text = assertRoundTrip(full);
  assert.doesNotMatch(text, new RegExp(`sesame|${btoa('sesame')}`));
});

test('that file sets every field of a service spec, so a new field needs an export', () => {
  const [declared, set] = [new Set<string>(), new Set<string>()];
  // The same type is written by the same code wherever it is, so a field counts by its parent and its name.
  const nameOf = (parent: string, key: string): string =>
    `${parent
      .replace(/startup|liveness/, 'readiness')
      .replace(/postStart|preStop|preBackup|postBackup/, 'action')
      .replace('sidecars', 'initContainers')
      .replace('configs', 'secrets')
      .replace(/^(limits|reservations)$/, 'amount')
      .replace(/^(cpu|memory)$/, 'target')}.${key}`;
  const walkSchema = (schema: z.core.JSONSchema.JSONSchema, parent: string): void => {
    for (const [key, member] of Object.entries(schema.properties ?? {})) {
      declared.add(nameOf(parent, key));
      walkSchema(member as z.core.JSONSchema.JSONSchema, key);
    }
    for (const inner of [schema.items ?? [], schema.anyOf ?? [], schema.oneOf ?? []].flat())
      walkSchema(inner as z.core.JSONSchema.JSONSchema, parent);
  };
  const walkValue = (value: unknown, parent: string): void => {
    if (Array.isArray(value)) for (const item of value) walkValue(item, parent);
    else if (typeof value === 'object' && value !== null)
      for (const [key, member] of Object.entries(value)) {
        set.add(nameOf(parent, key));
        walkValue(member, key);
      }
  };
  walkSchema(z.toJSONSchema(serviceSpecSchema, { io: 'input', unrepresentable: 'any' }), '');
  walkValue([...full.services, ...newer.services], '');
  // model/settings.test.ts exports every plain scalar.
  for (const { path, key, value, irregular } of allEntries)
    if (key && value && !irregular && !['list', 'map', 'options', 'target'].includes(value.kind))
      set.add(nameOf(path.at(-2) ?? '', path.at(-1) ?? ''));
  // `up` derives a project's directories, and the copies of its files, from its mounts.
  const derived =
    /^(directories|home|parts)\.|^placement\.(directories|copies)$|^copies\.(home|parts|source|target)$/;
  for (const name of declared) if (derived.test(name)) set.add(name);
  assert.ok(declared.size > 200, `${declared.size} fields`);
  // A deployment keeps the echo and the volumes' generation, and a seccomp profile is a warning.
  assert.deepEqual([...declared.difference(set)].sort(), [
    '.dockerEcho',
    'seccomp.profile',
    'task.volumeGeneration',
  ]);
});

test('property: generated specs come back as they are', async () => {
  const words = [
    '$',
    '$$',
    '${A}',
    '012',
    '1.10',
    '1e3',
    '0x1F',
    'yes',
    'null',
    '~',
    '12:30',
    '2001-01-01',
    '<<',
    '#',
    ': ',
    ' ',
    '\n',
    '\r',
    '\t',
    '"',
    "'",
    '\\',
    '{{ a }}',
    '\u001b',
    '\u0085',
    '\ufeff',
    '😀',
  ];
  const text = fc
    .array(fc.oneof(fc.constantFrom(...words), fc.string({ maxLength: 3 })), { maxLength: 3 })
    .map((parts) => parts.join(''));
  const texts = fc.array(text, { minLength: 1, maxLength: 3 });
  const key = text.filter((one) => one !== '' && !one.includes('='));
  const map = fc.dictionary(key, text, { maxKeys: 3, noNullPrototype: true });
  const ms = fc.oneof(
    fc.nat(),
    fc.nat(8_000_000).map((count) => count / 4),
  );
  const size = fc
    .tuple(fc.integer({ min: 1, max: 5_000 }), fc.constantFrom(1, 1024, 2 ** 20, 2 ** 30))
    .map(([a, b]) => a * b);
  const container = fc.record(
    {
      command: fc.array(text, { maxLength: 2 }),
      args: texts,
      env: map.map((values) =>
        Object.entries(values)
          .map((pair) => pair.join('='))
          .sort(),
      ),
      labels: map.map((labels) => ({ ...labels, ...web.task.container.labels })),
      user: text,
      sysctls: map,
      stopGraceMs: ms,
      shmSizeBytes: size,
      tty: fc.boolean(),
      healthCheck: fc.record(
        { test: texts.map((rest) => ['CMD', ...rest]), intervalMs: ms },
        { requiredKeys: ['test'], noNullPrototype: true },
      ),
      mounts: fc
        .tuple(text, text, fc.boolean())
        .map(([from, to, readOnly]) => [
          { type: 'bind' as const, source: `/${from}`, target: `/${to}`, readOnly },
        ]),
    },
    { requiredKeys: [] },
  );
  const limits = fc.record(
    { nanoCpus: fc.integer({ min: 1e6, max: 2e9 }), memoryBytes: size.map((one) => one + 2 ** 22) },
    { noNullPrototype: true },
  );
  await fc.assert(
    fc.property(
      fc.constantFrom(...full.services),
      container,
      limits,
      key,
      (base, changes, limit, content) => {
        const { task, ...rest } = withContainer(base, changes);
        const spec = { ...rest, task: { ...task, resources: { ...task.resources, limits: limit } } };
        fc.pre(parseServiceSpec(spec).ok);
        // A process has no entrypoint to clear, so no file gives it an empty one.
        fc.pre(task.runtime === 'docker' || changes.command?.length !== 0);
        const configs = full.configs.map((one) =>
          one.templating ? one : { ...one, data: Buffer.from(content).toString('base64') },
        );
        assertRoundTrip({
          ...full,
          configs,
          services: full.services.map((one) => (one === base ? spec : one)),
        });
      },
    ),
    { numRuns: 150 },
  );
});

test('variables that are expanded keep their order', () => {
  const spec = withContainer(web, { expandVariables: true, env: ['B=1', '2=$(B)', 'A=$(2)'] });
  assertRoundTrip({ ...plain, services: [spec] });
});

test('defaults are omitted', () => {
  assert.equal(assertRoundTrip(plain), 'name: stack\nservices:\n  web:\n    image: app:1\n');
});

test('what a compose file cannot express is a warning', () => {
  const profile = withContainer(web, { privileges: { seccomp: { mode: 'custom', profile: '{}' } } });
  assert.match(
    exported(profile).warnings.join(),
    /^service stack_web: a compose file cannot express its security_opt exactly/,
  );
  const job = { ...web, mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 5 } } as const;
  assert.deepEqual(load(exported(job).text, { stack: null }).services[0]?.mode, job.mode);
  assert.match(exported(web, { ...web, name: 'stray' }).warnings.join(), /^service stray is omitted/);
  const binary = full.configs.map((config) => ({ ...config, data: '/w==' }));
  assertRoundTrip({ ...full, configs: binary });
});

test('a pinned image is exported with its digest, and deploying that changes nothing', async () => {
  const platforms = ['amd64', 'arm64'].map((architecture) => ({ os: 'linux', architecture }));
  const pinned = withContainer(web, { image: `app:1@sha256:${'a'.repeat(64)}` });
  const spec = { ...pinned, task: { ...pinned.task, placement: { ...web.task.placement, platforms } } };
  const { text, warnings } = exported(spec);
  assert.deepEqual(warnings, []);
  for (const found of [{ platforms }, {}]) {
    const query = (image: string) => Promise.resolve({ image, ...found });
    assert.deepEqual(
      await pinServices(
        'always',
        load(text).services,
        { existing: [aService('web', { spec })], pushed: [] },
        query,
      ),
      [spec],
    );
  }
});

test('variables that can refer to one another keep the order of the file', () => {
  const plan = load('services: {web: {image: a, x-expand-variables: true, environment: {Z: z, A: $$(Z)}}}');
  assert.deepEqual(plan.services[0]?.task.container.env, ['Z=z', 'A=$(Z)']);
  assertRoundTrip(plan);
});
