/** The OpenAPI document matches the schemas that validate parameters. */
import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { openApi } from '../../../src/http/openapi.ts';
import { handlers } from '../../../src/manager/api/methods.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';

let node: ApiNode | null = null;
afterEach(() => node?.close());

interface Document {
  readonly openapi: string;
  readonly paths: Readonly<Record<string, { readonly post: { readonly operationId: string } }>>;
  readonly components: { readonly schemas: Readonly<Record<string, unknown>> };
}

/** Every `$ref` in a value. */
function refsIn(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, member]) =>
    key === '$ref' && typeof member === 'string' ? [member] : refsIn(member),
  );
}

describe("swarmd's own API: its description", () => {
  it('is served, names every method and refers to nothing that is not there', async () => {
    node = await startApiNode();
    const { status, body } = await node.send('GET', '/swarmd/v1/openapi.json');
    assert.equal(status, 200);
    const document = body as Document;
    assert.equal(document.openapi, '3.1.0');
    const own = [
      'info',
      'whoami',
      'node.init',
      'node.join',
      'node.recover',
      'node.leave',
      'node.unlock',
      'node.doctor',
      'cluster.snapshot',
      'image.push',
      'cluster.watch',
      'framework.subscribe',
      'service.logs',
      'task.channel',
    ];
    const names = Object.values(document.paths).map(({ post }) => post.operationId);
    assert.deepEqual([...names].sort(), [...Object.keys(handlers), ...own].sort());
    const known = Object.keys(document.components.schemas).map((name) => `#/components/schemas/${name}`);
    assert.deepEqual(
      [...new Set(refsIn(document))].filter((ref) => !known.includes(ref)),
      [],
    );
  });

  it('lists the fields, defaults and ranges of specs', () => {
    const { schemas } = openApi('1').components as unknown as Document['components'];
    const service = schemas['ServiceSpec'] as {
      readonly required: readonly string[];
      readonly properties: Readonly<
        Record<string, { readonly anyOf?: readonly unknown[]; readonly default?: unknown }>
      >;
    };
    assert.deepEqual(service.required, ['name', 'task']);
    assert.equal(service.properties['mode']?.anyOf?.length, 4);
    assert.deepEqual(service.properties['labels']?.default, {});
    assert.match(JSON.stringify(service), /"anyOf":\{"type":"array"/, 'a field may be named like a keyword');
    const channel = schemas['ChannelRequest'] as typeof service;
    assert.equal(channel.properties['purpose']?.anyOf?.length, 7);
  });
});
