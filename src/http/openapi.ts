/** Generates the OpenAPI document of swarmd's own API from the schemas that validate its parameters. */
import { errorCodes } from '../base/errors.ts';
import { paramsSchema } from '../model/validation/api-params.ts';
import { methodShapes } from '../model/validation/api-schema.ts';
import { type Operation, contracts } from '../model/access/permissions.ts';
import type { ApiMethod } from '../model/api.ts';
import { type MethodShape, specSchemas } from '../model/validation/methods/shape.ts';
import { type JsonSchema, jsonSchemaOf } from '../model/validation/schema.ts';
import { watchParamsSchema } from '../model/validation/methods/summary.ts';
import { taskIoSchemas } from '../model/validation/task-io-schema.ts';
import { CHANNEL_METHOD, CHANNEL_PROTOCOL } from './socket-channel.ts';
import { SUBSCRIBE_METHOD } from '../model/frameworks/api.ts';
import { subscribeParamsSchema } from '../model/validation/methods/frameworks.ts';
import { API_PREFIX, LOGS_METHOD, statusOfCode, successStatus, WATCH_METHOD } from './wire.ts';

const objectWith = (spec: string): JsonSchema => ({
  type: 'object',
  properties: {
    id: { type: 'string' },
    meta: {
      type: 'object',
      properties: {
        version: { type: 'integer' },
        createdAt: { type: 'number', description: 'Milliseconds since 1970.' },
        updatedAt: { type: 'number', description: 'Milliseconds since 1970.' },
      },
    },
    spec: { $ref: `#/components/schemas/${spec}` },
  },
  required: ['id', 'meta', 'spec'],
});

/** The OpenAPI 3.1 document. */
export function openApi(version: string): JsonSchema {
  const paths = Object.entries(methodShapes).map(([name, shape]) => [
    `${API_PREFIX}/${name}`,
    { post: operation(name as ApiMethod, shape) },
  ]);
  const schemas = Object.entries({ ...specSchemas, ChannelRequest: taskIoSchemas.channel }).map(
    ([name, schema]) => [name, jsonSchemaOf(schema)],
  );
  return {
    openapi: '3.1.0',
    info: {
      title: 'swarmd',
      version,
      description:
        'The native API of swarmd: every method is a POST with its parameters as a JSON object. The daemon also serves the Docker Engine API.',
    },
    paths: {
      ...Object.fromEntries(paths),
      [`${API_PREFIX}/${LOGS_METHOD}`]: { post: logs },
      [`${API_PREFIX}/${WATCH_METHOD}`]: { post: watch },
      [`${API_PREFIX}/${SUBSCRIBE_METHOD}`]: { post: subscribe },
      [`${API_PREFIX}/${CHANNEL_METHOD}`]: { post: channel },
    },
    // The empty requirement: the unix socket needs no credentials.
    security: [{ token: [] }, { certificate: [] }, {}],
    components: { schemas: { ...Object.fromEntries(schemas), Error: errorSchema }, securitySchemes },
  };
}

const securitySchemes: JsonSchema = {
  token: { type: 'http', scheme: 'bearer', description: 'A token of `swarmd token create`.' },
  certificate: { type: 'mutualTLS', description: 'A client certificate.' },
};

function roleOf(name: Operation): JsonSchema {
  return { 'x-least-role': contracts[name].role };
}

const errorSchema: JsonSchema = {
  type: 'object',
  properties: {
    code: { type: 'string', enum: Object.keys(errorCodes) },
    message: { type: 'string' },
    details: { type: 'object' },
  },
  required: ['code', 'message'],
};

const errorResponses: JsonSchema = Object.fromEntries(
  [...new Set(Object.values(statusOfCode))]
    .toSorted((a, b) => a - b)
    .map((status) => [
      String(status),
      {
        description: Object.entries(statusOfCode)
          .filter(([, other]) => other === status)
          .map(([code]) => code)
          .join(', '),
        content: { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } },
      },
    ]),
);

function operation(name: ApiMethod, { summary, returns }: MethodShape): JsonSchema {
  return {
    operationId: name,
    ...roleOf(name),
    summary,
    requestBody: body(jsonSchemaOf(paramsSchema(name))),
    responses: {
      [successStatus(name)]: {
        description: 'Success.',
        content: { 'application/json': { schema: resultSchema(returns) } },
      },
      ...errorResponses,
    },
  };
}

function resultSchema(returns: MethodShape['returns']): JsonSchema {
  if (returns === undefined) return {};
  return typeof returns === 'string' ? objectWith(returns) : { type: 'array', items: objectWith(returns[0]) };
}

function body(schema: JsonSchema): JsonSchema {
  return { content: { 'application/json': { schema } }, required: true };
}

const logs: JsonSchema = {
  operationId: LOGS_METHOD,
  ...roleOf(LOGS_METHOD),
  summary:
    'Streams the logs of a service or task: one JSON object per batch of lines, and a final `{"error": ...}` on failure.',
  requestBody: body(jsonSchemaOf(taskIoSchemas.serviceLogs)),
  responses: {
    200: { description: 'A stream.', content: { 'application/x-ndjson': {} } },
    ...errorResponses,
  },
};

const watch: JsonSchema = {
  ...logs,
  operationId: WATCH_METHOD,
  ...roleOf(WATCH_METHOD),
  summary:
    'Streams the rows of `cluster.summary` and then their changes: one JSON object per line, and a final `{"error": ...}`.',
  requestBody: body(jsonSchemaOf(watchParamsSchema)),
};

const subscribe: JsonSchema = {
  ...logs,
  operationId: SUBSCRIBE_METHOD,
  ...roleOf(SUBSCRIBE_METHOD),
  summary:
    'Streams the offers and statuses of a framework: one JSON object per line, and a final `{"error": ...}`.',
  requestBody: body(jsonSchemaOf(subscribeParamsSchema)),
};

/** OpenAPI cannot describe an upgraded connection, so this is prose. */
const channel: JsonSchema = {
  operationId: CHANNEL_METHOD,
  ...roleOf(CHANNEL_METHOD),
  summary:
    'Opens a bidirectional stream to a running task, for exec, attach, copy or port forwarding, or to the files of a backup.',
  description: [
    'The request has no body. After the 101 response both sides send messages: one byte for the kind, four for the length of the body (big endian), the body.',
    'Kinds: 0 open (`ChannelRequest` as JSON; the first message of the client), 1 data, 2 data of standard error, 3 control as JSON, 4 end of this side, 5 an `Error` as JSON, which ends the channel.',
    'Control to the task: `{"kind":"resize","size":{"columns","rows"}}`, `{"kind":"signal","name"}`, `{"kind":"detach"}`. From the task: `{"kind":"file","name","isFolder"}` before an archive, `{"kind":"exit","code"}` last.',
    'With `backup-list` and `backup-out`, `ref` is a volume. The data begins with a line of JSON about the path: `{"path","type","sizeBytes","mode","uid","gid","modifiedAt"}`. `backup-list` adds such a line for each entry below it; `backup-out` adds the bytes of a file, or a tar archive of a directory. The archive lacks pipes and devices, or has empty files for them: `special` in the first line has their `count`, and the first 1,000 as `entries`.',
    'The channel closes when both sides have sent 4, or one has sent 5.',
  ].join('\n\n'),
  parameters: [
    { name: 'Connection', in: 'header', required: true, schema: { const: 'Upgrade' } },
    { name: 'Upgrade', in: 'header', required: true, schema: { const: CHANNEL_PROTOCOL } },
  ],
  responses: { 101: { description: 'The connection is a channel from now on.' } },
};
