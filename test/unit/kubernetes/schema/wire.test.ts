import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeBody } from '../../../../src/manager/controllers/kubernetes/schema/decode.ts';
import {
  encodeProtobuf,
  type Fields,
} from '../../../../src/manager/controllers/kubernetes/schema/protobuf.ts';
import {
  definitionOf,
  type Published,
} from '../../../../src/manager/controllers/kubernetes/schema/published.ts';
import {
  apiVersionOf,
  discovery,
  openApi,
  resources,
  resourcesByPath,
} from '../../../../src/manager/controllers/kubernetes/schema/resources.ts';
import { at, refusalText } from '../../../support/fixtures/kubernetes-writes.ts';

const PROTOBUF = 'application/vnd.kubernetes.protobuf';

/** What kubectl 1.34 sent for `create secret generic s --from-literal=a=b` and `create service nodeport n --tcp=80:http`. */
const SECRET = Buffer.from(
  'azhzAAoMCgJ2MRIGU2VjcmV0Eh0KEQoBcxIAGgAiACoAMgA4AEIAEgYKAWESAWIaABoAIgA=',
  'base64',
);
const SERVICE = Buffer.from(
  'azhzAAoNCgJ2MRIHU2VydmljZRJlChsKAW4SABoAIgAqADIAOABCAFoICgNhcHASAW4SQgoeCgc4MC1odHRwEgNUQ1AYUCIKCAEQABoEaHR0' +
    'cCgAEggKA2FwcBIBbhoAIghOb2RlUG9ydDoAQgBSAFoAYABoABoCCgAaACIA',
  'base64',
);

test("the protobuf of Go's clients is decoded, without the zero values of unset fields", () => {
  assert.deepEqual(decodeBody(PROTOBUF, SECRET), {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 's' },
    data: { a: 'Yg==' },
  });
  assert.deepEqual(at(decodeBody(PROTOBUF, SERVICE), 'spec'), {
    type: 'NodePort',
    selector: { app: 'n' },
    ports: [{ name: '80-http', port: 80, protocol: 'TCP', targetPort: 'http' }],
  });
});

test('YAML is decoded, and the last of duplicate keys counts', () => {
  const decoded = decodeBody(
    'application/yaml; charset=utf-8',
    Buffer.from('a:\n- b: 1\n  b: &b 0644\n- *b'),
  );
  assert.deepEqual(decoded, { a: [{ b: 420 }, 420] });
});

test('a body does not expand to more than an object may have', () => {
  const aliases = `a: &a ${'x'.repeat(100_000)}\nspec: [${'*a,'.repeat(20)}]`;
  assert.throws(() => decodeBody('application/yaml', Buffer.from(aliases)), /aliases expand to more than/);
  const pod = (containers: number): Buffer => {
    const spec: Fields = Array.from({ length: containers }, () => [2, '']);
    const envelope = encodeProtobuf([
      [1, [[2, 'Pod']]],
      [2, [[2, spec]]],
    ]);
    return Buffer.concat([Buffer.from('k8s\0'), envelope]);
  };
  assert.deepEqual(at(decodeBody(PROTOBUF, pod(2)), 'spec.containers'), [{}, {}]);
  assert.equal(
    refusalText(() => decodeBody(PROTOBUF, pod(250_000))),
    '413',
  );
});

test('a body that is cut, too deep or of another type is refused', () => {
  const refusalOf = (type: string, body: Buffer | string): string =>
    refusalText(() => decodeBody(type, Buffer.from(body)));
  const deep = '['.repeat(100_000) + ']'.repeat(100_000);
  assert.equal(refusalOf(PROTOBUF, SERVICE.subarray(0, 60)), '400');
  assert.equal(refusalOf(PROTOBUF, '{}'), '400');
  assert.equal(refusalOf('application/json', deep), '400');
  assert.equal(refusalOf('application/yaml', `a: ${deep}`), '400');
  assert.equal(refusalOf('text/plain', '{}'), '415');
});

test('discovery leads to every resource', () => {
  const groups = (at(discovery('/apis'), 'groups') as object[]).map((one) =>
    at(one, 'preferredVersion.groupVersion'),
  );
  for (const resource of resources) {
    const version = apiVersionOf(resource);
    assert.ok(version === 'v1' || groups.includes(version));
    const list = at(discovery(version === 'v1' ? '/api/v1' : `/apis/${version}`), 'resources') as {
      name: string;
    }[];
    assert.ok(list.some(({ name }) => name === resource.plural));
  }
  const plurals = new Set(resources.map(({ plural }) => plural));
  for (const one of ['endpoints', 'ingresses', 'networkpolicies', 'gateways']) assert.ok(plurals.has(one));
  assert.equal(discovery('/apis/apps/v2'), null);
});

test('OpenAPI v2 in JSON defines every kind, with the plain references and types that OpenTofu reads', () => {
  const text = openApi('/openapi/v2', 'application/json, */*')?.body.toString() ?? '';
  const { definitions } = JSON.parse(text) as Published;
  for (const resource of [...resourcesByPath.values()].flat())
    assert.ok(definitionOf(resource, definitions), resource.kind);
  for (const [, target = ''] of text.matchAll(/"\$ref":"([^"]+)"/g))
    assert.ok(target.replace('#/definitions/', '') in definitions, target);
  assert.doesNotMatch(text, /"(?:allOf|oneOf)"/);
  assert.partialDeepStrictEqual(definitions['io.k8s.apimachinery.pkg.util.intstr.IntOrString'], {
    type: 'string',
    format: 'int-or-string',
  });
});

test('each OpenAPI document is complete, and says that the server validates fields', () => {
  const read = (path: string): string => openApi(path, 'application/json')?.body.toString() ?? '';
  const index = at(JSON.parse(read('/openapi/v3')), 'paths') as object;
  assert.equal(Object.keys(index).length, resourcesByPath.size);
  for (const path of Object.keys(index)) {
    const text = read(`/openapi/v3/${path}`);
    const { paths, components } = JSON.parse(text) as { paths: object; components: { schemas: object } };
    for (const [, name = ''] of text.matchAll(/"#\/components\/schemas\/([^"]+)"/g))
      assert.ok(name in components.schemas, name);
    for (const item of Object.values(paths))
      assert.match(JSON.stringify(at(item, 'patch.parameters')), /"fieldValidation"/);
  }
  assert.match(
    openApi('/openapi/v2', 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf')?.contentType ?? '',
    /v2\.v1\.0\+protobuf$/,
  );
});
