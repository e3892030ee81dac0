/**
 * Asks the credential helper that the daemon's Docker configuration names for a registry (ADR 109).
 * Invariants: nothing is cached or stored; an error never has the helper's output, because viewers read it.
 */
import { homedir } from 'node:os';
import { errorMessage, failedPrecondition } from '../base/errors.ts';
import type { HelperLogin } from '../model/image-origin.ts';
import {
  type DockerUser,
  encodeLogin,
  helperLogin,
  helperProgram,
  isUnknownToHelper,
  readConfig,
  registryKey,
} from './docker-config.ts';
import { NOT_INSTALLED, type ProcessResult, runLimited } from '../system/limited-process.ts';

/** Shorter than the time for a lookup, so that the lookup's error can name the helper. */
export const HELPER_TIMEOUT_MS = 10_000;
const OUTPUT_BYTES_MAX = 64 * 1024;
/** Some helpers append to a log. */
const FILE_BYTES_MAX = 2 ** 30;

/** Null if no helper has credentials for the image's registry. Rejects with FAILED_PRECONDITION if one fails. */
export async function askHelper(
  image: string,
  signal: AbortSignal,
  user?: DockerUser,
  timeoutMs = HELPER_TIMEOUT_MS,
): Promise<HelperLogin | null> {
  const key = registryKey(image);
  let subject = "the node's Docker configuration";
  try {
    const { env: given, home } = user ?? { env: process.env, home: homedir() };
    const helper = helperProgram(readConfig({ env: given, home }), key);
    if (helper === null) return null;
    subject = `the credential helper ${helper}`;
    // systemd sets no HOME for root's units, and helpers keep their logins there.
    const env = { HOME: home, ...given } as Record<string, string>;
    const limits = { timeoutMs, outputBytes: OUTPUT_BYTES_MAX, fileBytes: FILE_BYTES_MAX };
    const result = await runLimited({ argv: [helper, 'get'], cwd: '/', env, input: key }, limits, signal);
    if (result.code !== 0 && isUnknownToHelper(result.stdout)) return null;
    const failure = failureOf(result, timeoutMs);
    if (failure !== null) throw new Error(`${failure}; try "echo ${key} | ${helper} get" on the node`);
    const login = helperLogin(result.stdout);
    return login === null ? null : { helper, registryAuth: encodeLogin(login, key) };
  } catch (error) {
    signal.throwIfAborted();
    throw failedPrecondition(`cannot use ${subject}: ${errorMessage(error)}`);
  }
}

function failureOf({ code, exceeded }: ProcessResult, timeoutMs: number): string | null {
  if (exceeded === 'time') return `it did not respond within ${timeoutMs / 1_000} s`;
  if (exceeded === 'output') return `it printed more than ${OUTPUT_BYTES_MAX} bytes`;
  if (code === NOT_INSTALLED) return "it, or a program that it needs, is not in the daemon's PATH";
  if (code === null) return 'it was killed';
  return code === 0 ? null : `it exited with code ${code}`;
}
