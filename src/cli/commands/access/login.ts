/** The handlers of `login` and `logout`. The client talks only to the cluster; the person's browser, to the provider. */
import { spawn } from 'node:child_process';
import { sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { isSafeUrl, SIGN_IN_ATTEMPT_MS, type SignedIn } from '../../../model/access/oidc.ts';
import { isAuthenticationError } from '../../../model/access/token.ts';
import { type SwarmdCommand, UsageError } from '../../command.ts';
import {
  DEFAULT_CONTEXT,
  findContext,
  type NamedContext,
  readContexts,
  writeContexts,
} from '../../connection/context-store.ts';
import { endpointOfContext, selectionOf, withEndpoint } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { FlagReader } from '../../flags/values.ts';
import { printError, printLine } from '../../output/format.ts';
import { idTokenOf } from './id-token.ts';
import { loginContext } from './login-context.ts';
import { RedirectListener } from './redirect-listener.ts';
import { humanDuration } from '../../../presentation/format.ts';

/** @see RFC 8628 §3.5 */
const SLOW_DOWN_MS = 5_000;
const POLL_MS_MIN = 1_000;

async function withContext<T>(
  cli: CliEnv,
  context: NamedContext,
  work: (api: ApiConnection) => Promise<T>,
): Promise<T> {
  return await withEndpoint(cli, endpointOfContext(context), work);
}

/** Reads the file again, which may have changed while the person signed in. */
function saveContext(cli: CliEnv, context: NamedContext, makesCurrent: boolean): void {
  const { current, contexts } = readContexts(cli);
  const others = contexts.filter(({ name }) => name !== context.name);
  writeContexts(cli, { current: makesCurrent ? context.name : current, contexts: [...others, context] });
}

/** Whether the cluster says that a token is over, rather than that it cannot tell. */
function isLapsed(error: unknown): boolean {
  return isAuthenticationError(error) && error.details['authentication'] !== 'unverifiable';
}

export async function logIn(
  cli: CliEnv,
  command: SwarmdCommand,
  address: string | undefined,
): Promise<number> {
  const flags = new FlagReader(command.opts());
  const before = loginContext(cli, command, address);
  const signIn = await flowOf(cli, flags);
  const { token: _old, ...context } = before;
  const isStored = flags.bool('print-token') !== true;
  const wasSignedIn = isStored && (await hasSignIn(cli, before));
  const { token, name, role, stacks, expiresAt } = await withContext(cli, context, signIn).catch(
    (error: unknown) => {
      if (!isAuthenticationError(error) || error.details['authentication'] !== 'foreign') throw error;
      throw new SwarmdError(
        'INVALID_ARGUMENT',
        `${context.host} does not have the root certificate that is expected. It is another cluster or its root was rotated: get the current command from an admin ("swarmd oidc show"). If it has certificates of its own, use --ca-file`,
      );
    },
  );
  if (!isStored) {
    printLine(cli, token);
    return 0;
  }
  saveContext(cli, { ...context, token }, address !== undefined);
  // If this fails, the earlier sign-in still expires.
  if (wasSignedIn) await revoke(cli, before).catch(() => {});
  const scope = stacks === null ? '' : ` of ${stacks.join(', ')}`;
  printLine(
    cli,
    `Signed in as ${name} (${role}${scope}) for ${humanDuration(expiresAt - cli.clock.nowMs())}.`,
  );
  const use = address === undefined ? '' : ', which is now the current one';
  printLine(cli, `The token is stored in the context "${context.name}"${use}.`);
  if ((cli.env['SWARMD_TOKEN'] ?? '') !== '')
    printError(cli, 'Warning: SWARMD_TOKEN is set, and is used instead');
  return 0;
}

async function flowOf(cli: CliEnv, flags: FlagReader): Promise<(api: ApiConnection) => Promise<SignedIn>> {
  const [trust, port, device] = [flags.text('trust'), flags.integer('port', 1, 65_535), flags.bool('device')];
  if (trust !== undefined) {
    if ((port ?? device) !== undefined)
      throw new UsageError('--trust cannot be combined with --device or --port');
    const idToken = await idTokenOf(cli, flags);
    return (api) => api.call('oidc.exchange', { trust, idToken });
  }
  if ((flags.text('audience') ?? flags.text('id-token-file')) !== undefined)
    throw new UsageError('--audience and --id-token-file need --trust');
  const usesDevice = device ?? (port === undefined && browserCommand(cli) === null);
  return (api) => (usesDevice ? onAnotherDevice(cli, api) : inBrowser(cli, api, port ?? 0));
}

/** Throws if the context has a valid token of another kind, which could not be shown again once it is replaced. */
async function hasSignIn(cli: CliEnv, context: NamedContext): Promise<boolean> {
  if (context.token === undefined) return false;
  const caller = await withContext(cli, context, (api) => api.call('whoami', {})).catch((error: unknown) => {
    if (isLapsed(error)) return null;
    throw error;
  });
  if (caller?.via !== 'token') return caller !== null;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `context "${context.name}" has the token ${caller.name}; sign in to another with "swarmd login ADDRESS --name CONTEXT"`,
  );
}

function browserCommand({ env }: CliEnv): string | null {
  if (env['BROWSER']) return env['BROWSER'];
  if (process.platform === 'darwin') return 'open';
  return env['DISPLAY'] || env['WAYLAND_DISPLAY'] ? 'xdg-open' : null;
}

function printUrl(cli: CliEnv, request: string, url: string): void {
  for (const line of [`${request}:`, '', `    ${url}`, '']) printError(cli, line);
}

async function inBrowser(cli: CliEnv, api: ApiConnection, port: number): Promise<SignedIn> {
  const listener = await RedirectListener.open(port);
  const late = new AbortController();
  const timer = cli.clock.setTimer(SIGN_IN_ATTEMPT_MS, () =>
    late.abort(new SwarmdError('TIMEOUT', 'the sign-in was not completed in time; run "swarmd login" again')),
  );
  try {
    const { ticket, url } = await api.call('oidc.begin', { redirectUri: listener.uri });
    // A desktop opens any other kind of URL with some program.
    if (!isSafeUrl(url)) throw new SwarmdError('CORRUPT', 'the cluster returned a sign-in URL without https');
    const state = new URL(url).searchParams.get('state') ?? '';
    printUrl(cli, 'Sign in with a browser on this machine (or else use --device)', url);
    const browser = browserCommand(cli);
    // Without a browser, the printed URL remains.
    if (browser !== null)
      spawn(browser, [url], { env: cli.env, stdio: 'ignore', detached: true })
        .on('error', () => {})
        .unref();
    const query = await listener.query(state, AbortSignal.any([cli.interrupt, late.signal]));
    const result = await api.call('oidc.finish', { ticket, query });
    if (result.status === 'signed-in') return result;
    throw new SwarmdError('CORRUPT', 'the cluster did not complete the sign-in');
  } finally {
    timer.cancel();
    listener.close();
  }
}

async function onAnotherDevice(cli: CliEnv, api: ApiConnection): Promise<SignedIn> {
  const { ticket, url, device } = await api.call('oidc.begin', { redirectUri: null });
  printUrl(cli, `Open this page on any device, and confirm the code ${device?.userCode}`, url);
  // The cluster refuses the ticket when it expires.
  for (let waitMs = Math.max(POLL_MS_MIN, device?.intervalMs ?? 0); ;) {
    await sleep(cli.clock, waitMs, cli.interrupt);
    const result = await api.call('oidc.finish', { ticket, query: null });
    if (result.status === 'signed-in') return result;
    if (result.status === 'slow-down') waitMs += SLOW_DOWN_MS;
  }
}

function revoke(cli: CliEnv, context: NamedContext): Promise<null> {
  return withContext(cli, context, (api) => api.call('oidc.logout', {}));
}

export async function logOut(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const selection = selectionOf(command, cli);
  const isStored = 'context' in selection && selection.context !== DEFAULT_CONTEXT;
  const stored = isStored ? findContext(readContexts(cli), selection.context) : undefined;
  if (stored?.token === undefined)
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'this context is not signed in; name another with --context',
    );
  // If the cluster cannot be reached, the token is kept, so that it can still be revoked.
  await revoke(cli, stored).catch((error: unknown) => {
    if (!isLapsed(error)) throw error;
  });
  const { token: _revoked, ...context } = stored;
  saveContext(cli, context, false);
  printLine(cli, `Signed out of the context "${context.name}".`);
  return 0;
}
