/** Logs of services and tasks in Docker's stream frames. */
import type { ServiceLogBatch, ServiceLogsParams } from '../../../model/api.ts';
import type { LogRecord } from '../../../model/task-io.ts';
import { DockerError } from '../errors.ts';
import { type DockerRequest, flag, param } from '../request.ts';

/** Media types of log streams. */
export const MULTIPLEXED = 'application/vnd.docker.multiplexed-stream';
export const RAW = 'application/vnd.docker.raw-stream';
/** The first API version that distinguishes the two media types. */
const MEDIA_TYPES_VERSION = 42;

const STDOUT = 1;
const STDERR = 2;
/** Errors of the stream itself, which clients show as such. */
const SYSTEM_ERROR = 3;
const HEADER_BYTES = 8;

/** The options of a request for logs. */
export interface LogOptions {
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly timestamps: boolean;
  /** Prefix each line with its node, service and task. The docker CLI fails on a line without that prefix. */
  readonly details: boolean;
}

export function logOptions({ query }: Pick<DockerRequest, 'query'>): LogOptions {
  const options = {
    stdout: flag(query, 'stdout'),
    stderr: flag(query, 'stderr'),
    timestamps: flag(query, 'timestamps'),
    details: flag(query, 'details'),
  };
  if (options.stdout || options.stderr) return options;
  throw new DockerError(400, 'Bad parameters: you must choose at least one stream');
}

/** Converts the request to the parameters of `service.logs`. */
export function logParams({ params, query }: Pick<DockerRequest, 'params' | 'query'>): ServiceLogsParams {
  return {
    ref: params['id'] ?? '',
    follow: flag(query, 'follow'),
    tail: tailOf(param(query, 'tail') ?? 'all'),
    sinceMs: timeOf(param(query, 'since')),
    ...(flag(query, 'details') && { details: true }),
  };
}

function tailOf(text: string): number | null {
  // Docker treats anything but a number as "all".
  return /^\d+$/.test(text) ? Number(text) : null;
}

/** Parses Unix seconds or a date to milliseconds; null if the parameter is unset or 0. */
export function timeOf(text: string | undefined, name = 'since'): number | null {
  if (text === undefined || text === '' || text === '0') return null;
  const ms = /^-?\d+(?:\.\d+)?$/.test(text) ? Number(text) * 1000 : Date.parse(text);
  if (Number.isNaN(ms))
    throw new DockerError(400, `invalid value for "${name}": ${JSON.stringify(text)} is not a timestamp`);
  return Math.max(0, ms);
}

export function logMediaType(version: number): string {
  return version < MEDIA_TYPES_VERSION ? RAW : MULTIPLEXED;
}

/** Encodes the lines of the requested streams as frames. Terminal output is not framed. */
export function logFrames(
  batch: Extract<ServiceLogBatch, { kind: 'lines' }>,
  options: LogOptions,
  isTerminal: boolean,
): Buffer {
  const details = detailsOf(batch, options);
  return Buffer.concat(
    batch.records
      .filter(({ stream }) => options[stream])
      .map((record) => {
        const time = options.timestamps ? `${nanoTimestamp(record.atMs)} ` : '';
        // Of two attributes with one name, the docker CLI takes the last.
        const attributes = record.attributes === undefined ? '' : `${record.attributes},`;
        const line = Buffer.concat([Buffer.from(time + attributes + details), bytesOf(record)]);
        return frame(record.stream === 'stderr' ? STDERR : STDOUT, line, isTerminal);
      }),
  );
}

/**
 * Encodes a notice about unreadable logs as a line on stderr. Returns null if the line would need a task prefix and the
 * notice has no task. `nowMs` is wall-clock time.
 */
export function noticeFrame(
  { taskId, nodeId, message }: Extract<ServiceLogBatch, { kind: 'notice' }>,
  serviceId: string,
  options: LogOptions,
  isTerminal: boolean,
  nowMs: number,
): Buffer | null {
  if (options.details && taskId === '') return null;
  const time = options.timestamps ? `${nanoTimestamp(nowMs)} ` : '';
  const details = detailsOf({ nodeId, serviceId, taskId }, options);
  return frame(STDERR, Buffer.from(`${time}${details}${message}\n`), isTerminal);
}

function detailsOf(
  {
    nodeId,
    serviceId,
    taskId,
  }: { readonly nodeId: string; readonly serviceId: string; readonly taskId: string },
  options: LogOptions,
): string {
  if (!options.details) return '';
  return `com.docker.swarm.node.id=${nodeId},com.docker.swarm.service.id=${serviceId},com.docker.swarm.task.id=${taskId} `;
}

/** The bytes that the task wrote, including the newline if there was one. */
function bytesOf({ line, bytes, partial, crlf }: LogRecord): Buffer {
  const end = partial === true ? '' : crlf ? '\r\n' : '\n';
  return bytes === undefined
    ? Buffer.from(line + end)
    : Buffer.concat([Buffer.from(bytes, 'base64'), Buffer.from(end)]);
}

/** A failure in the middle of the stream. */
export function errorFrame(message: string): Buffer {
  return frame(SYSTEM_ERROR, Buffer.from(message));
}

/** Docker's timestamps have nine decimals; ours are accurate to a microsecond. */
function nanoTimestamp(ms: number): string {
  const micros = Math.floor((ms - Math.floor(ms)) * 1_000);
  return new Date(ms).toISOString().replace('Z', `${String(micros).padStart(3, '0')}000Z`);
}

function frame(stream: number, content: Buffer, isTerminal = false): Buffer {
  if (isTerminal) return content;
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt32BE(stream * 2 ** 24, 0);
  head.writeUInt32BE(content.length, 4);
  return Buffer.concat([head, content]);
}
