/** Runs the loaders and the planner apart from the page, so that a large file does not freeze it. */
import './globals.ts';
import type { ApiCaller } from '../../../../../projects/ports.ts';
import { Calls, type Message } from './calls.ts';
import { type Jobs, jobs } from './jobs.ts';

const page: Calls = new Calls(
  (message) => postMessage(message),
  (name, input) => jobs[name as keyof Jobs](input as never, api),
);
/** The page has the token, so it makes the calls. */
const api = { call: (method: string, params: unknown) => page.call(method, params) } as ApiCaller;

addEventListener('message', ({ data }: MessageEvent<Message>) => void page.receive(data));
