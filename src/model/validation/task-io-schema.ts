/** Checks requests for a task's output, channels and statistics where they come in. */
import type { Result } from '../../base/result.ts';
import {
  boolean,
  described,
  integer,
  type JsonSchema,
  listOf,
  number,
  object,
  oneOf,
  optional,
  type Problems,
  type Reader,
  recordOf,
  required,
  resultOf,
  schemaOf,
  someText,
  text,
  withDefault,
} from './field-reader.ts';
import { isId, type TaskId } from '../ids.ts';
import type { ServiceLogsParams, TaskChannelParams } from '../api.ts';
import type {
  ChannelFrame,
  ChannelPurpose,
  ChannelRequest,
  LinkRequest,
  LogSelection,
  LogWish,
  TerminalSize,
} from '../task-io.ts';

function read<T>(reader: Reader<T>, value: unknown): Result<T> {
  const problems: Problems = [];
  return resultOf(reader(value, '', problems), problems);
}

function nullable<T>(reader: Reader<T>): Reader<T | null> {
  return described(
    (value, path, problems) => (value === null ? null : reader(value, path, problems)),
    () => ({ anyOf: [schemaOf(reader), { type: 'null' }] }),
  );
}

const taskId: Reader<TaskId> = (value, path, problems) => {
  if (typeof value === 'string' && isId(value)) return value as TaskId;
  problems.push(`${path}: expected the id of a task`);
  return '' as TaskId;
};

const selection = {
  follow: withDefault(boolean, false),
  tail: withDefault(nullable(integer(0)), null),
  sinceMs: withDefault(nullable(number(0)), null),
  streams: optional(listOf(oneOf(['stdout', 'stderr']))),
  container: optional(someText),
};

const logSelection = object<LogSelection>(selection);
const serviceLogsParams = object<ServiceLogsParams>({
  ref: required(someText),
  ...selection,
  after: optional(recordOf(text)),
});
const logWishes = listOf(
  object<LogWish>({ taskId: required(taskId), after: optional(text), isNew: optional(boolean) }),
);

const size = object<TerminalSize>({
  columns: required(integer(1, 10_000)),
  rows: required(integer(1, 10_000)),
});

const purposes: {
  readonly [K in ChannelPurpose['kind']]: Reader<Extract<ChannelPurpose, { readonly kind: K }>>;
} = {
  exec: object({
    kind: required(oneOf(['exec'])),
    command: required(listOf(text)),
    env: withDefault(listOf(text), []),
    user: optional(someText),
    dir: optional(someText),
    container: optional(someText),
    tty: withDefault(boolean, false),
    stdin: withDefault(boolean, false),
    size: optional(size),
    detach: withDefault(boolean, false),
  }),
  attach: object({ kind: required(oneOf(['attach'])), stdin: withDefault(boolean, false) }),
  'copy-out': object({ kind: required(oneOf(['copy-out'])), path: required(someText) }),
  'copy-in': object({ kind: required(oneOf(['copy-in'])), path: required(someText) }),
  dial: object({ kind: required(oneOf(['dial'])), port: required(integer(1, 65_535)) }),
};

const readPurpose: Reader<ChannelPurpose> = (value, path, problems) => {
  const kind = (value as { readonly kind?: unknown } | null)?.kind;
  if (typeof kind !== 'string' || !Object.hasOwn(purposes, kind)) {
    problems.push(`${path}.kind: expected ${Object.keys(purposes).join(', ')}`);
    return { kind: 'dial', port: 1 };
  }
  const known = purposes[kind as ChannelPurpose['kind']](value, path, problems);
  if (known.kind === 'exec' && (known.command[0] ?? '') === '')
    problems.push(`${path}.command: there is no command to run`);
  return known;
};
const purpose = described(readPurpose, () => ({ anyOf: Object.values(purposes).map(schemaOf) }));

const channelRequest = object<ChannelRequest>({ taskId: required(taskId), purpose: required(purpose) });
const channelParams = object<TaskChannelParams>({ ref: required(someText), purpose: required(purpose) });
const linkRequest = object<LinkRequest>({ address: required(someText), isNew: required(boolean) });

/** What the two take, for the API's description. */
export const taskIoSchemas = {
  serviceLogs: schemaOf(serviceLogsParams),
  channel: schemaOf(channelParams),
} satisfies Readonly<Record<string, JsonSchema>>;

/** Reads what an API client asks of a service's output. */
export function readServiceLogsParams(value: unknown): Result<ServiceLogsParams> {
  return read(serviceLogsParams, value);
}

/** Reads what an API client opens a channel for. */
export function readChannelParams(value: unknown): Result<TaskChannelParams> {
  return read(channelParams, value);
}

/** Reads the request of a `worker.logs` stream. */
export function readLogSelection(value: unknown): Result<LogSelection> {
  return read(logSelection, value);
}

/** Reads a message on a `worker.logs` stream. */
export function readLogWishes(value: unknown): Result<readonly LogWish[]> {
  return read(logWishes, value);
}

/** Reads the request of a `worker.channel` stream. */
export function readChannelRequest(value: unknown): Result<ChannelRequest> {
  return read(channelRequest, value);
}

/** Reads the parameter of a `worker.link` call. */
export function readLinkRequest(value: unknown): Result<LinkRequest> {
  return read(linkRequest, value);
}

/** Reads the parameter of a `worker.stats` call. */
export function readTaskIds(value: unknown): Result<readonly TaskId[]> {
  return read(listOf(taskId), value);
}

const frames: {
  readonly [K in ChannelFrame['kind']]: (frame: Readonly<Record<string, unknown>>) => boolean;
} = {
  data: (frame) =>
    frame['bytes'] instanceof Uint8Array && (frame['stream'] === undefined || frame['stream'] === 'stderr'),
  resize: (frame) => read(size, frame['size']).ok,
  signal: (frame) => typeof frame['name'] === 'string',
  detach: () => true,
  file: (frame) => typeof frame['name'] === 'string' && typeof frame['isFolder'] === 'boolean',
  exit: (frame) => typeof frame['code'] === 'number',
};

/** Whether a message is a frame of a channel. */
export function isChannelFrame(value: unknown): value is ChannelFrame {
  if (typeof value !== 'object' || value === null) return false;
  const frame = value as Readonly<Record<string, unknown>>;
  const kind = frame['kind'];
  return (
    typeof kind === 'string' && Object.hasOwn(frames, kind) && frames[kind as ChannelFrame['kind']](frame)
  );
}
