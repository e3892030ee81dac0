/** Runs the loaders apart from the page, so that a large file does not freeze it. */
import './globals.ts';
import { toSwarmdError } from '../../../../../base/errors.ts';
import { type Job, jobs, type Reply } from './jobs.ts';

addEventListener('message', ({ data: { id, name, input } }: MessageEvent<Job>) => {
  try {
    postMessage({ id, result: jobs[name](input as never) } satisfies Reply);
  } catch (error) {
    const { code, message } = toSwarmdError(error);
    postMessage({ id, error: { code, message } } satisfies Reply);
  }
});
