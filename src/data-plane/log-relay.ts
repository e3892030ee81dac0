/** The log of the data-plane process: records go to the daemon, and wait for the next one while there is none. */
import type { Socket } from 'node:net';
import { createLogger, type Logger, type LogLevel } from '../base/log.ts';
import { sendLine } from './json-lines.ts';
import type { PlaneMessage } from './protocol.ts';

/** Log records that the data plane keeps for the next daemon; older ones are dropped. */
export const LOG_BACKLOG_MAX = 200;

export class LogRelay {
  readonly log: Logger;
  readonly #backlog: PlaneMessage[] = [];
  #socket: Socket | null = null;

  constructor(nowMs: () => number) {
    // The daemon filters by its own level.
    this.log = createLogger({ level: 'debug', format: 'json', nowMs, write: (line) => this.#write(line) });
  }

  /** Sends the backlog, and all later records, to this daemon. */
  attach(socket: Socket): void {
    this.#socket = socket;
    for (const record of this.#backlog.splice(0)) sendLine(socket, record);
  }

  #write(line: string): void {
    const { time, level, message, ...fields } = JSON.parse(line) as {
      time: string;
      level: LogLevel;
      message: string;
    };
    if (this.#socket?.writable === true && !this.#socket.writableNeedDrain) {
      this.attach(this.#socket);
      sendLine(this.#socket, { kind: 'log', level, message, fields } satisfies PlaneMessage);
    } else if (level !== 'debug') {
      this.#backlog.push({ kind: 'log', level, message, fields: { ...fields, loggedAt: time } });
      if (this.#backlog.length > LOG_BACKLOG_MAX) this.#backlog.shift();
    }
  }
}
