/** What the npm package exports: the typed client of swarmd's API, and the client of frameworks. */
export { type ErrorCode, SwarmdError } from '../base/errors.ts';
export {
  type ClientCertificates,
  connectApi,
  type Connection,
  type Dialer,
  type Transport,
} from '../http/client.ts';
export type { ApiClient, ApiMethod, ApiParams, ApiResult, WatchingClient } from '../model/api.ts';
export {
  type FrameworkEvent,
  type FrameworkView,
  isTerminal,
  type Launch,
  type LaunchState,
  type LaunchStatus,
  type Offer,
  type Resources,
  type StatusReason,
} from '../model/frameworks/api.ts';
export { Framework, type FrameworkOptions } from './framework.ts';
