import { constants } from 'node:os';
import { invalidArgument } from '../../base/errors.ts';

/** Normalizes `TERM`, `SIGTERM`, `sigterm` or a number to a signal name. Throws INVALID_ARGUMENT if it is unknown. */
export function signalName(name: string): NodeJS.Signals {
  const signals = constants.signals as Readonly<Record<string, number>>;
  const full = /^\d+$/.test(name)
    ? Object.keys(signals).find((known) => signals[known] === Number(name))
    : name.toUpperCase().replace(/^(?!SIG)/, 'SIG');
  if (full !== undefined && signals[full] !== undefined) return full as NodeJS.Signals;
  throw invalidArgument(`signal ${name} does not exist on this node`);
}
