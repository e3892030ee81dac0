/** Malformed and oversized manifests get an error with a file and line, and their text stays text. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { randomBelow } from '../../../src/base/random.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import type { StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import {
  mapChildren,
  parseYaml,
  type SequenceNode,
  type YamlNode,
} from '../../../src/stacks/compose/yaml/tree.ts';
import { type Manifests, readManifests } from '../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../src/stacks/formats/load.ts';
import { readData } from '../../support/shared-data.ts';

const load = (text: string): StackPlan =>
  loadManifests(readManifests([{ file: 'f', text }]) as Manifests, 'shop');
const repeated = (count: number, item: (index: number) => string): string =>
  Array.from({ length: count }, (_, index) => item(index)).join('');
const pod = (container: string, spec = ''): string =>
  `apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: a, ${container}}], ${spec}}\n`;
const app = (fields: object): string => JSON.stringify({ id: 'a', cmd: 'x', ...fields });

test('what would exhaust the stack or the memory is refused', () => {
  const nested = repeated(9, (i) => `- &a${i + 1} ${'['.repeat(90)}*a${i}${']'.repeat(90)}\n`);
  const long = 'x'.repeat(100_000);
  const cases: [string, RegExp][] = [
    [`id: a\nx:\n- &a0 a\n${nested}`, /aliases nest more than 500 levels deep/],
    [pod(`args: [&a ${long}${', *a'.repeat(2_000)}]`), /aliases expand to more than \d+ characters/],
    [
      pod(`env: [{name: A, value: ${long}}${repeated(100, (i) => `, {name: B${i}, value: $(A)}`)}]`),
      /^f:4: .*env\[20\].*larger than 2 MiB together$/,
    ],
    [app({ id: 'a/'.repeat(600) }), /the id has more than 1024 characters/],
    [app({ ports: Array.from({ length: 1_001 }, () => 0) }), /at most 1000 ports/],
    [`{"id": "a", "cmd": "${long.repeat(120)}",}`, /remove the comma/],
  ];
  for (const [text, message] of cases) assert.throws(() => load(text), { code: 'COMPOSE', message });
});

test('errors quote no password', () => {
  for (const text of [
    '{"apiVersion": "v1", "kind": "Secret", "stringData": {"a": hunter2}}',
    '{"apiVersion": "v1", "kind": "Secret", "stringData": {"a": ["hunter2": ]}}',
    'apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData:\n  a: !hunter2\n',
    app({ fetch: [{ uri: 'ftp://me:hunter2@files.invalid/a' }] }),
  ])
    assert.throws(() => load(text), { code: 'COMPOSE', message: /^f:\d+: (?!.*hunter2)/s });
});

test('braces in the path of a mount are no placeholder', () => {
  const path = '/{{.Node.ID}}';
  const parameters = [{ key: 'volume', value: `${path}:${path}` }];
  for (const text of [
    app({ container: { docker: { image: 'a' }, volumes: [{ hostPath: path, containerPath: path }] } }),
    app({ container: { docker: { image: 'a', parameters } } }),
    pod(
      `volumeMounts: [{name: v, mountPath: "${path}"}]`,
      `volumes: [{name: v, hostPath: {path: "${path}"}}]`,
    ),
  ]) {
    const [mount] = load(text).services[0]?.task.container.mounts ?? [];
    assert.deepEqual([mount?.source, mount?.target], ['/{{"{{"}}.Node.ID}}', '/{{"{{"}}.Node.ID}}']);
  }
});

const { items: ODD_VALUES } = parseYaml(
  'f',
  String.raw`[null, "", __proto__, constructor, -1, 1.5, 1e30, true, [], {}, [[]], [null], [{}], {__proto__: a}, "\e[2J\n", "{{", ../.., "("]`,
) as SequenceNode;

for (const format of ['kubernetes', 'marathon'] as const) {
  const index = readData(`${format}/index.json`);
  test(`an odd value in a public ${format} file is read or refused`, { skip: index === null }, () => {
    const random = seededRandom(1);
    const mutated = (node: YamlNode): YamlNode => {
      const keys =
        node.kind === 'scalar' ? [] : [...(node.kind === 'mapping' ? node.entries : node.items).keys()];
      if (node.kind === 'scalar' || keys.length === 0 || randomBelow(random, 8) === 0)
        return { ...(ODD_VALUES[randomBelow(random, ODD_VALUES.length)] as YamlNode), mark: node.mark };
      // The largest values of a manifest are in its spec.
      const chosen =
        keys.includes('spec') && randomBelow(random, 4) > 0 ? 'spec' : keys[randomBelow(random, keys.length)];
      return mapChildren(node, (child, key) => (key === chosen ? mutated(child) : child));
    };
    let refusals = 0;
    for (const { unit, files } of JSON.parse(index ?? '') as { unit: string; files: string[] }[]) {
      const sources = files.map((file) => ({ file, text: readData(`${format}/${unit}/${file}`) ?? '' }));
      const { documents } = readManifests(sources) as Manifests;
      for (let round = 0; round < 5; round++) {
        const at = randomBelow(random, documents.length);
        try {
          loadManifests(
            { format, documents: documents.with(at, mutated(documents[at] as YamlNode)) },
            'shop',
          );
        } catch (error) {
          if (!(error instanceof SwarmdError) || error.code !== 'COMPOSE') throw error;
          assert.match(error.message, /\S:\d+: /, unit);
          assert.ok(!error.message.includes('\x1b'), unit);
          refusals++;
        }
      }
    }
    assert.ok(refusals > 0);
  });
}
