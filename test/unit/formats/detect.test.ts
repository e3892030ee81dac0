import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readManifests } from '../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../src/stacks/formats/load.ts';

const POD = 'apiVersion: v1\nkind: Pod\nmetadata: { name: web }\n';
const APP = '{\n  "id": "/web",\n  "cmd": "sleep 1"\n}\n';
const COMPOSE = 'services:\n  web: { image: web }\n';

const read = (files: Record<string, string>) =>
  readManifests(Object.entries(files).map(([file, text]) => ({ file, text })));
const summary = (text: string) => {
  const found = read({ stdin: text });
  return found && `${found.format} at ${found.documents.map(({ mark }) => mark.line).join()}`;
};

test('the format is detected from the top-level keys, in YAML and in JSON', () => {
  const json = '{"apiVersion": "v1", "kind": "Pod"}\n';
  const cases = [
    [`# Source: chart\n---\n${POD}---\n---\n${POD}`, 'kubernetes at 3,8'],
    [json + json + json, 'kubernetes at 1,2,3'],
    [`${json}---\n${json}`, 'kubernetes at 1,3'],
    ['{\n  apiVersion: "v1",\n  kind: "Pod", # flow style\n}\n', 'kubernetes at 1'],
    [APP, 'marathon at 1'],
    [`[${APP},\n${APP}]`, 'marathon at 1,6'],
    [`\uFEFF${APP.replaceAll('  ', '\t').replaceAll('\n', '\r\n')}`, 'marathon at 1'],
    ['{"apps": [], "labels": {"services": "a"}}', 'marathon at 1'],
    [COMPOSE, null],
    [
      `${COMPOSE}configs:\n  pod:\n    content: |\n      apiVersion: v1\n      image: {{ .Values.a }}\n`,
      null,
    ],
    ['{"services": {"web": {"image": "web", "labels": {"id": "1"}}},}', null],
    ['', null],
  ];
  for (const [text, expected] of cases) assert.equal(summary(text), expected, text);
});

test('formats cannot be mixed, and a stray file is named', () => {
  assert.throws(() => read({ 'a.yaml': POD, 'b.json': APP }), {
    message:
      /^b\.json:1: this is a Marathon definition, but a\.yaml:1 is a Kubernetes manifest; a stack has one format/,
  });
  assert.throws(
    () => read({ 'c.yml': COMPOSE, 'a.yaml': POD }),
    /c\.yml:1: this is a compose file, but a\.yaml:1/,
  );
  assert.throws(() => read({ stdin: `${POD}---\n${COMPOSE}` }), /stdin:5: this is a compose file/);
  assert.throws(
    () => read({ 'a.yaml': POD, 'values.yaml': 'replicas: 2' }),
    /values\.yaml:1: .* has no apiVersion and kind/,
  );
});

test('JSON with extras is refused with its cause and line', () => {
  const cases = [
    ['{\n"id": "a",\n// why\n"cmd": "b"}', '3: not valid JSON: JSON has no comments'],
    ['/* head */\n{"id": "a"}', '1: not valid JSON: JSON has no comments'],
    ['{\n"id": "http://a, }",\n"cmd": "b",\n}', '3: not valid JSON: remove the comma after the last item'],
    ['{"id": "a",\n"args": ["b",\n]}', '2: not valid JSON: remove the comma'],
    ['{"id": "a"\n"cmd": "b"}', "2: not valid JSON: expected ',' or '}'"],
    ['{"id": "a",\n"cmd":,\n"mem": 1}', '2: not valid JSON: a value is missing'],
    ['{"id": "a",\n"mem": {{memory}}}', '2: not valid JSON: the file is a template'],
    ['{"id": "a",\n"cmd": “b”}', '2: not valid JSON: strings need straight double quotes'],
    ['{"id": "a",\n"mem": 1\n', '\\d: not valid JSON: '],
  ];
  for (const [text, expected] of cases)
    assert.throws(() => read({ stdin: text }), { message: new RegExp(`^stdin:${expected}`) }, text);
});

test('a Helm template is refused at its first action, but the templates of other programs are data', () => {
  for (const line of [
    'spec: {{ .Values.spec }}',
    '{{- if .Values.on }}\nspec: {}\n{{- end }}',
    'spec: "{{ .Release.Name }}"',
  ])
    assert.throws(() => read({ 'pod.yaml': POD + line }), {
      message: /^pod\.yaml:4: the file is a template .* helm template/,
    });
  assert.equal(summary(`${POD}data: { a: "{{ .Values.a }}" }\nspec: "{{ $labels.job }}"`), 'kubernetes at 1');
});

test("Helm's report of a pull is passed over", () => {
  assert.equal(summary(`Pulled: example.com/chart:1\nDigest: sha256:0\n---\n${POD}`), 'kubernetes at 4');
});

test('the last value of a repeated key counts, but objects must not run together', () => {
  const text = '{"id": "/web", "cmd": "a", "cmd": "a", "instances": 2,\n"instances": 3}';
  const { services, warnings } = loadManifests(read({ text }) ?? assert.fail(), 'shop');
  assert.deepEqual(services[0]?.mode, { kind: 'replicated', replicas: 3 });
  assert.deepEqual(
    warnings.map(({ line, key, message }) => `${line} ${key}: ${message}`),
    ['2 /web.instances: it is given twice, and replaces the value on line 1'],
  );
  assert.throws(() => summary(POD + POD), /stdin:4: the key "apiVersion" is given twice/);
});
