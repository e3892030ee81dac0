import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdCommand } from '../../../src/cli/command.ts';
import { addServiceFlags } from '../../../src/cli/flags/service.ts';
import { changeSpec } from '../../../src/cli/flags/service-change.ts';
import { createSpec } from '../../../src/cli/flags/service-spec.ts';
import { FlagReader } from '../../../src/cli/flags/values.ts';
import { serviceSpecFromDocker, serviceSpecToDocker } from '../../../src/http/docker/convert/service-spec.ts';
import { allEntries, type Entry, valueAt, withSetting } from '../../../src/model/settings/entries.ts';
import { serviceUses, workerUses } from '../../../src/model/settings/levels.ts';
import { duration, textList } from '../../../src/model/settings/values.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { serviceSpecSchema } from '../../../src/model/validation/service-schema.ts';
import { withPlainLines } from '../../../src/presentation/setting-lines.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import { exportStack } from '../../../src/stacks/compose/export/export-stack.ts';
import { written } from '../../../src/stacks/compose/export/settings.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const stack = load('services: {web: {image: "app:1"}}');
/** The other keys, and the value, of the settings that validation does not accept on any service. */
const special: Readonly<Record<string, { keys?: string; sample?: string }>> = {
  working_dir: { sample: '/srv' },
  pull_policy: { sample: 'never' },
  'x-api-access': { keys: 'runtime: process, command: [/bin/app]' },
  'x-artifacts-directory': {
    keys: 'image: app, volumes: [{type: volume, source: files, target: /srv, volume: {x-scope: task}}]',
    sample: '/srv',
  },
};
const surroundings = {
  environment: () => undefined,
  ids: { networks: new Map(), secrets: new Map(), configs: new Map() },
};

/** A value that is not the default; undefined unless the setting is a plain scalar. */
function sampleOf({ value, path }: Entry): unknown {
  if (value === undefined) return undefined;
  if (value.kind === 'choice')
    return value.choices.findLast((one) => one !== valueAt(stack.services[0], path));
  if ('min' in value) return value.max ?? value.min + 7_000;
  const samples: Record<string, unknown> = {
    boolean: true,
    text: 'name',
    'non-empty text': 'name',
    bytes: 2 ** 26,
    cpus: 5e8,
    ratio: 0.5,
    'task count': '25%',
  };
  return samples[value.kind];
}

function flagsOf(mode: 'create' | 'update', argument: string): FlagReader {
  const command = new SwarmdCommand(mode);
  addServiceFlags(command, mode);
  command.parseOptions([argument]);
  return new FlagReader(command.opts());
}

for (const entry of allEntries) {
  const { path, flag, key, value, since, irregular = [] } = entry;
  const sample = special[key ?? '']?.sample ?? sampleOf(entry);
  if (value === undefined || sample === undefined || key === undefined || irregular.length === 2) continue;

  test(`${path.join('.')} follows its declaration`, () => {
    const base = load(`services: {web: {${special[key]?.keys ?? 'image: app'}}}`);
    const web = base.services[0] as ServiceSpec;
    const spec = withSetting(web, entry, sample);
    assert.equal(valueAt(serviceSpecSchema.parse(spec), path), sample, 'the schema');
    if (flag !== undefined && !irregular.includes('flag')) {
      const argument = `--${flag.name}${sample === true ? '' : `=${String(written(value, sample))}`}`;
      assert.deepEqual(changeSpec({ ...surroundings, flags: flagsOf('update', argument), spec: web }), spec);
      const input = { flags: flagsOf('create', argument), args: ['app:1'], name: 'web', envFileLines: [] };
      assert.equal(valueAt(createSpec({ ...surroundings, ...input }), path), sample, 'create');
    }
    const { text } = exportStack({ ...toDefinition(base), services: [spec] });
    assert.deepEqual(load(text).services, [spec]);

    const sent = serviceSpecToDocker(spec);
    const stored = entry.docker ? web : spec;
    assert.equal(valueAt(serviceSpecFromDocker(sent, stored), path), sample, "Docker's API");

    const levels = serviceUses.filter(({ isUsed }) => isUsed(spec) && !isUsed(web)).map(({ level }) => level);
    assert.deepEqual(levels, since === undefined ? [] : [since.level]);
    assert.equal(
      workerUses.some(({ isUsed }) => isUsed(spec.task) && !isUsed(web.task)),
      since?.workers === true,
    );
  });
}

test('a plain setting that has no hand-written line gets one after the others', () => {
  const entries: Entry[] = [
    { path: ['waitMs'], value: duration(), line: { label: 'Wait' } },
    { path: ['names'], value: textList, line: { label: 'Names' } },
    { path: ['placed'], value: textList, line: { label: 'Placed' } },
  ];
  assert.deepEqual(
    withPlainLines(entries, { waitMs: 5_000, names: ['a', 'b'], placed: ['c'] }, [['Placed:', 'by hand']]),
    [
      ['Placed:', 'by hand'],
      ['Wait:', '5s'],
      ['Names:', 'a, b'],
    ],
  );
});

test('autoscaling is parsed in the order of 0.2.0, so managers of both versions agree on the digest of a plan', () => {
  const autoscale = { min: 0, max: 9, rps: 5, idleAfterMs: 60_000, growMax: 1, shrinkAfterMs: 60_000 };
  const parsed = serviceSpecSchema.parse({ ...stack.services[0], autoscale });
  assert.equal(JSON.stringify(parsed.autoscale), JSON.stringify(autoscale));
});

test('on=false is refused instead of turning a setting on', () => {
  const spec = stack.services[0] as ServiceSpec;
  for (const name of ['auto-update', 'rebalance', 'restart-backoff']) {
    const change = (text: string): ServiceSpec =>
      changeSpec({ ...surroundings, flags: flagsOf('update', `--${name}=${text}`), spec });
    assert.throws(() => change('on=false'), /invalid (option|value) "on=false"/);
    assert.notDeepEqual(change('on'), spec);
  }
});
