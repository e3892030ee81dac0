/**
 * Why a request failed: the one table behind the access log, the metrics, `route ls` and the dashboard.
 *
 * The names are public. A node may report one that an older manager or client does not know.
 */

export interface CauseText {
  /** Whether something is wrong in the cluster. Otherwise the client caused it, or the route is meant to answer so. */
  readonly isFault: boolean;
  readonly summary: string;
  /** Empty if there is nothing to do. */
  readonly remedy: string;
}

const fault = (summary: string, remedy: string): CauseText => ({ isFault: true, summary, remedy });
const refusal = (summary: string, remedy = ''): CauseText => ({ isFault: false, summary, remedy });

export const causes = {
  refused: fault(
    'the task refused the connection',
    "check that its server runs, and listens on the route's port on 0.0.0.0",
  ),
  unreachable: fault(
    'the task cannot be reached',
    'check the network between the nodes with `swarmd doctor`',
  ),
  'loopback-only': fault('the task listens on 127.0.0.1 only', 'make its server listen on 0.0.0.0'),
  'wrong-port': fault(
    "the task does not listen on the route's port",
    'give the route the port of its server',
  ),
  closed: fault(
    'the task closed the connection without a response',
    "look for a crash in `swarmd service logs`; after a deployment, raise the route's drain; a server that speaks TLS needs protocol=https",
  ),
  'malformed-response': fault(
    'the task sent a malformed response',
    "correct the server, or the route's port; only a server that speaks HTTP/2 without TLS takes protocol=h2c",
  ),
  'broken-off': fault(
    'the response broke off in its body',
    "look for a crash in `swarmd service logs`; after a deployment, raise the route's drain",
  ),
  'speaks-tls': fault('the task speaks TLS', 'add protocol=https to the route'),
  'no-tls': fault('the task does not speak TLS', 'remove protocol=https from the route'),
  'tls-failed': fault(
    'the TLS handshake with the task failed',
    'its server must offer TLS 1.2 or later, and ask for no client certificate',
  ),
  timeout: fault(
    'the task timed out before its response',
    "see `swarmd service logs`; raise the route's timeout if it needs longer",
  ),
  'task-error': fault('the task answered with a server error', 'see `swarmd service logs`'),
  'no-task': fault('the service has no ready task', 'see `swarmd service ps`'),
  overloaded: fault('too many requests are open or waiting', 'add replicas, or nodes that serve routes'),
  'auth-unavailable': fault(
    'credentials cannot be checked',
    "check the route's authentication service or password file",
  ),
  internal: fault('the router failed', "report the error in the node's log as a bug"),
  'idle-timeout': refusal(
    'a response or an upgraded connection was idle for too long',
    "raise the route's idle-timeout if such pauses are normal",
  ),
  'client-gone': refusal('the client left before the response'),
  'bad-request': refusal('the request is malformed, ambiguous or not supported'),
  'slow-request': refusal('the request did not arrive in time'),
  'too-large': refusal('the request is too large', "raise the route's max-body to allow it"),
  unauthorized: refusal('the client is not signed in'),
  forbidden: refusal('the client is not allowed'),
  'rate-limited': refusal('the client sent too many requests', "raise the route's rate-limit to allow them"),
  maintenance: refusal('the route is in maintenance'),
  misdirected: refusal('the connection was opened for another host'),
  'no-route': refusal('no route matches'),
} as const satisfies Record<string, CauseText>;

export type Cause = keyof typeof causes;

export function causeText(cause: string): CauseText {
  return Object.hasOwn(causes, cause) ? causes[cause as Cause] : fault(cause, '');
}

/** The same, with the service's name in the commands of the remedy. */
export function causeTextFor(cause: string, service: string): CauseText {
  const text = causeText(cause);
  return { ...text, remedy: text.remedy.replace(/swarmd service \w+/, (command) => `${command} ${service}`) };
}
