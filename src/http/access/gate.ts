/**
 * The gate through which every request and upgrade passes before its body is read (ADR 54).
 * Invariants: every denial, the gate's own or a method's, is reported to the observer once; so is every request that
 * reaches the engine, before it does.
 */
import type { IncomingMessage } from 'node:http';
import type { FastifyInstance } from 'fastify';
import { compact } from '../../base/compact.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import { denialOf, isOperation, type Operation, findContract } from '../../model/access/permissions.ts';
import type { ApiEndpoint } from '../api-routes.ts';
import { statusOfCode } from '../wire.ts';
import { engineOperation, enginePath, METHOD_ROUTE, operationOf, UNKNOWN_ROUTE } from './operations.ts';

export interface Denial {
  readonly caller: Caller;
  /** As the client named it, so it may be no operation of the table, and of any length. */
  readonly operation: string;
  /** The parameters of a call, not validated; undefined if the request was denied before they were read. */
  readonly params?: unknown;
  /** The method and path of a request that was meant for the engine. */
  readonly request?: string;
  readonly error: SwarmdError;
}

/** A request that is about to be passed to the engine. The table has the effect of its operation. */
export interface EngineRequest {
  readonly caller: Caller;
  readonly operation: Operation;
  /** The method and the path, without the query. */
  readonly request: string;
}

export interface FailedAuthentication {
  readonly from: string;
  /** The method and the path, without the query. */
  readonly request: string;
  readonly error: SwarmdError;
}

export interface AccessObserver {
  unauthenticated(failure: FailedAuthentication): void;
  denied(denial: Denial): void;
  /** If it rejects, the request fails and does not reach the engine. */
  passing(request: EngineRequest): Promise<void>;
}

export class Gate {
  readonly #callerOf: (request: IncomingMessage) => Caller;
  readonly #observer: AccessObserver | undefined;
  /** The requests that may reach the engine. */
  readonly #passed = new WeakSet<IncomingMessage>();

  constructor(callerOf: (request: IncomingMessage) => Caller, observer?: AccessObserver) {
    this.#callerOf = callerOf;
    this.#observer = observer;
  }

  /** Applies to every route that is added afterwards, and to requests that match none. */
  guard(app: FastifyInstance): void {
    // Each API formats the errors of its own routes. This serves HTTP methods that no route has.
    app.setErrorHandler((error, _request, reply) => {
      if (!(error instanceof SwarmdError)) throw error;
      const { code, message, details } = error;
      return reply.status(statusOfCode[code]).send({ code, message, details });
    });
    app.addHook('onRequest', async ({ raw, method, url, params, routeOptions }) => {
      const route = routeOptions.url ?? UNKNOWN_ROUTE;
      const operation = operationOf({ method, url, params, route });
      if (route === METHOD_ROUTE || route === UNKNOWN_ROUTE) this.#admitNamed(this.#callerOf(raw), operation);
      else if (findContract(operation)?.subject === 'engine')
        await this.admitToEngine(raw, operation as Operation);
      else this.admit(this.#callerOf(raw), operation);
    });
  }

  /** For a name that the client chose. An admin gets a 404 for one that is unknown, as from an older daemon. */
  #admitNamed(caller: Caller, name: string): void {
    if (caller.role !== 'admin' || isOperation(name)) this.admit(caller, name);
  }

  /** Throws PERMISSION_DENIED unless the caller may do it. */
  admit(caller: Caller, operation: string, request?: string, params?: unknown): void {
    const error = denialOf(caller, operation, request);
    if (error === null) return;
    this.#observer?.denied({ caller, operation, error, ...compact({ request, params }) });
    throw error;
  }

  /** Must precede every request and upgrade that is passed to the engine. */
  async admitToEngine(
    message: IncomingMessage,
    operation: Operation = engineOperation(message.method ?? '', message.url ?? ''),
  ): Promise<void> {
    if (this.#passed.has(message)) return;
    const caller = this.#callerOf(message);
    const request = `${message.method} ${enginePath(message.url ?? '')}`;
    this.admit(caller, operation, request);
    await this.#observer?.passing({ caller, operation, request });
    this.#passed.add(message);
  }

  /** The endpoint for the routes. Each of its calls is checked, since a Docker route makes several. */
  around(endpoint: ApiEndpoint): ApiEndpoint {
    const reported = (error: unknown, denial: Omit<Denial, 'error'>): unknown => {
      if (error instanceof SwarmdError && error.code === 'PERMISSION_DENIED')
        this.#observer?.denied({ ...denial, error });
      return error;
    };
    return {
      ...endpoint,
      call: async (operation, params, signal, caller) => {
        this.#admitNamed(caller, operation);
        try {
          return await endpoint.call(operation, params, signal, caller);
        } catch (error) {
          throw reported(error, { caller, operation, params });
        }
      },
      async *serviceLogs(params, signal, caller) {
        try {
          yield* endpoint.serviceLogs(params, signal, caller);
        } catch (error) {
          throw reported(error, { caller, operation: 'service.logs', params });
        }
      },
      async *subscribe(params, signal, caller) {
        try {
          yield* endpoint.subscribe(params, signal, caller);
        } catch (error) {
          throw reported(error, { caller, operation: 'framework.subscribe', params });
        }
      },
      openChannel: async (params, signal, caller) => {
        try {
          return await endpoint.openChannel(params, signal, caller);
        } catch (error) {
          throw reported(error, { caller, operation: 'task.channel', params });
        }
      },
    };
  }
}
