/**
 * The OpenAPI documents, with what clients read of them.
 * - Version 3 has the definitions, for `kubectl explain` and the patches of `kubectl apply`, and each resource's PATCH
 *   operation, whose parameter `fieldValidation` tells a client to leave validation to the server.
 * - Version 2 in protobuf has these operations alone. kubectl falls back to it for a `List` and for a kind
 *   that version 3 lacks.
 * - Version 2 in JSON also has the definitions, from which OpenTofu takes the types of a manifest.
 */
import { hash } from 'node:crypto';
import { encodeProtobuf, type Fields } from './protobuf.ts';
import { type Definition, definitionOf, type KindName, published } from './published.ts';

export interface OpenApiDocument {
  readonly contentType: string;
  readonly body: Buffer;
}

interface Served extends KindName {
  readonly plural: string;
  readonly isNamespaced: boolean;
}

/** By the path of their group and version. */
type Groups = ReadonlyMap<string, readonly Served[]>;

export const PATCH_TYPES = {
  json: 'application/json-patch+json',
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
  apply: 'application/apply-patch+yaml',
} as const;

const GVK = 'x-kubernetes-group-version-kind';
const INFO = { title: 'Kubernetes', version: '1.34' };
const PARAMETERS = ['dryRun', 'fieldManager', 'fieldValidation', 'force'];
const V2_PROTOBUF = 'application/com.github.proto-openapi.spec.v2.v1.0+protobuf';

/** A strategic merge patch needs a definition. */
export function patchTypesOf(kind: string): string[] {
  const isDefined = Object.hasOwn(published().kinds, kind);
  return Object.values(PATCH_TYPES).filter((type) => isDefined || type !== PATCH_TYPES.strategic);
}

function pathOf(prefix: string, { plural, isNamespaced }: Served): string {
  return `${prefix}${isNamespaced ? '/namespaces/{namespace}' : ''}/${plural}/{name}`;
}

function gvkOf({ group, version, kind }: Served): KindName {
  return { group, version, kind };
}

function json(value: unknown): OpenApiDocument {
  return { contentType: 'application/json', body: Buffer.from(JSON.stringify(value)) };
}

function openDefinition(resource: Served): Definition {
  const { kinds, definitions } = published();
  const open = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  const { apiVersion, kind, metadata } = definitions[kinds.Namespace as string]?.properties ?? {};
  const properties = { apiVersion, kind, metadata, spec: open, status: open } as NonNullable<
    Definition['properties']
  >;
  return { ...open, properties, [GVK]: [gvkOf(resource)] };
}

function nameOf(resource: Served): string {
  return definitionOf(resource) ?? `${resource.group}.${resource.version}.${resource.kind}`;
}

function version3(prefix: string, members: readonly Served[]): OpenApiDocument {
  const { definitions } = published();
  const schemas = new Map<string, Definition>();
  const paths = members.map((resource) => {
    const name = nameOf(resource);
    schemas.set(name, definitions[name] ?? openDefinition(resource));
    const schema = { $ref: `#/components/schemas/${name}` };
    const patch = {
      parameters: PARAMETERS.map((one) => ({ name: one, in: 'query', schema: { type: 'string' } })),
      requestBody: { content: Object.fromEntries(patchTypesOf(resource.kind).map((type) => [type, {}])) },
      responses: { 200: { description: 'OK', content: { 'application/json': { schema } } } },
      [GVK]: gvkOf(resource),
    };
    return [pathOf(prefix, resource), { patch }] as const;
  });
  // The loop also visits the definitions that it adds.
  for (const definition of schemas.values()) {
    for (const [, name = ''] of JSON.stringify(definition).matchAll(/"#\/components\/schemas\/([^"]+)"/g))
      schemas.set(name, definitions[name] as Definition);
  }
  const components = { schemas: Object.fromEntries(schemas) };
  return json({ openapi: '3.0.0', info: INFO, paths: Object.fromEntries(paths), components });
}

/** As in Kubernetes, version 2 has plain references, no defaults, and a string for a choice of types. */
function inVersion2(definition: Definition): Definition {
  const { allOf, oneOf, default: _default, ...rest } = definition;
  const { $ref = allOf?.[0]?.$ref, properties, items, additionalProperties } = rest;
  return {
    ...rest,
    ...($ref !== undefined && { $ref: $ref.replace('components/schemas', 'definitions') }),
    ...(oneOf && { type: 'string' }),
    ...(properties && { properties: allInVersion2(properties) }),
    ...(items && { items: inVersion2(items) }),
    ...(additionalProperties && { additionalProperties: inVersion2(additionalProperties) }),
  };
}

function allInVersion2(definitions: Readonly<Record<string, Definition>>): Record<string, Definition> {
  return Object.fromEntries(Object.entries(definitions).map(([name, one]) => [name, inVersion2(one)]));
}

export function version2Json(groups: Groups): OpenApiDocument {
  const definitions = { ...published().definitions };
  const paths: Record<string, object> = {};
  for (const [prefix, members] of groups) {
    for (const resource of members) {
      const name = nameOf(resource);
      definitions[name] ??= openDefinition(resource);
      const patch = {
        consumes: patchTypesOf(resource.kind),
        parameters: PARAMETERS.map((one) => ({ name: one, in: 'query', type: 'string' })),
        responses: { 200: { description: 'OK', schema: { $ref: `#/definitions/${name}` } } },
        [GVK]: gvkOf(resource),
      };
      paths[pathOf(prefix, resource)] = { patch };
    }
  }
  return json({ swagger: '2.0', info: INFO, paths, definitions: allInVersion2(definitions) });
}

/** The message at the end of a chain of messages with one field each. */
function nested([number, ...rest]: readonly number[], fields: Fields): Fields {
  return number === undefined ? fields : [[number, nested(rest, fields)]];
}

/** @see https://github.com/google/gnostic-models/blob/main/openapiv2/OpenAPIv2.proto for the numbers. */
function version2Protobuf(paths: readonly (readonly [string, Served])[]): OpenApiDocument {
  // Operation.parameters, ParametersItem.parameter, Parameter.non_body_parameter, its query_parameter_sub_schema.
  const parameters = PARAMETERS.flatMap((name) =>
    nested(
      [8, 1, 2, 3],
      [
        [2, 'query'],
        [4, name],
      ],
    ),
  );
  const items = paths.flatMap(([path, resource]) => {
    const extension: Fields = [
      [1, GVK],
      [2, [[2, JSON.stringify(gvkOf(resource))]]],
    ];
    // Paths.path is a name and a PathItem, whose `patch` is an Operation with a vendor_extension.
    return nested([2], [[1, path], ...nested([2, 8], [...parameters, [13, extension]])]);
  });
  const body = encodeProtobuf([
    [1, '2.0'],
    [
      2,
      [
        [1, INFO.title],
        [2, INFO.version],
      ],
    ],
    [8, items],
    [9, []],
  ]);
  return { contentType: V2_PROTOBUF, body };
}

/** By path. That of version 2 is the one in protobuf. */
export function openApiDocuments(groups: Groups): Map<string, OpenApiDocument> {
  const documents = new Map<string, OpenApiDocument>();
  const index = Array.from(groups, ([prefix, members]) => {
    const document = version3(prefix, members);
    documents.set(`/openapi/v3${prefix}`, document);
    const serverRelativeURL = `/openapi/v3${prefix}?hash=${hash('sha256', document.body)}`;
    return [prefix.slice(1), { serverRelativeURL }] as const;
  });
  const paths = [...groups].flatMap(([prefix, members]) =>
    members.map((one) => [pathOf(prefix, one), one] as const),
  );
  return documents
    .set('/openapi/v3', json({ paths: Object.fromEntries(index) }))
    .set('/openapi/v2', version2Protobuf(paths));
}
