/**
 * Waits until routers answer a host's challenges. A router needs a moment to get a new route or account and to open its
 * port, and a validation that comes earlier fails and counts against the CA's limits.
 */
import { get } from 'node:http';
import { timeLimit } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { routerRecordOf } from '../../cluster/dispatcher/core/router-records.ts';
import type { StateView } from '../../state/view.ts';
import { routerCheck } from '../../state/ingress-nodes.ts';

/** A firewall may keep the leader from a router that the CA can reach, so after this time the order goes ahead. */
const ROUTERS_WAIT_MS = 15_000;
/** All routers get a change at about the same time, so a few stand for the rest. */
const ROUTERS_ASKED_MAX = 8;
const ASK_AGAIN_MS = 250;
const TOKEN = 'swarmd-checks-its-routers';

interface Probe {
  readonly address: string;
  readonly port: number;
  readonly host: string;
  readonly proof: string;
}

function answers({ address, port, host, proof }: Probe, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const path = `/.well-known/acme-challenge/${TOKEN}`;
    let body = '';
    const request = get(
      { host: address, port, path, headers: { host }, agent: false, signal },
      (response) => {
        response.on('error', () => {});
        response.on('data', (chunk: Buffer) => {
          body += chunk.toString();
          if (body.length > proof.length) request.destroy();
        });
      },
    );
    request.on('error', () => {}).on('close', () => resolve(body === proof));
  });
}

/** Resolves in any case, at once when `ended` aborts. */
export async function awaitRouters(
  { view, clock }: { readonly view: StateView; readonly clock: Clock },
  host: string,
  ended: AbortSignal,
): Promise<void> {
  const { httpPort: port, acmeThumbprint } = routerRecordOf(view);
  const isRouter = routerCheck(view);
  const routers = Iterator.from(view.all('node'))
    .filter((node) => node.status.state === 'ready' && node.status.address !== '' && isRouter(node))
    .take(ROUTERS_ASKED_MAX);
  using timeout = timeLimit(clock, ROUTERS_WAIT_MS);
  const ask = async (address: string): Promise<void> => {
    const signal = AbortSignal.any([ended, timeout.signal]);
    const probe = { address, port, host, proof: `${TOKEN}.${acmeThumbprint}` };
    while (!(await answers(probe, signal))) await sleep(clock, ASK_AGAIN_MS, signal);
  };
  await Promise.allSettled(routers.map(({ status }) => ask(status.address)));
}
