/** The sample web server of `quickstart` for the single executable, which cannot rely on Node to run examples/hello. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { CliEnv } from './context.ts';
import { printLine } from './output/format.ts';

/** Serves a greeting on the task's PORT until the process is interrupted. */
export async function serveSample(cli: CliEnv): Promise<number> {
  const { PORT, GREETING, SWARMD_SLOT, SWARMD_TASK_ID } = cli.env;
  const server = createServer((request, response) => {
    printLine(cli, `${request.method} ${request.url}`);
    // One request per connection, so that a reload reaches another task.
    response.setHeader('connection', 'close');
    response.end(`${GREETING} from task slot ${SWARMD_SLOT} (${SWARMD_TASK_ID})\n`);
  });
  await once(server.listen(Number(PORT ?? 0)), 'listening');
  printLine(cli, `listening on ${PORT}`);
  if (!cli.interrupt.aborted) await once(cli.interrupt, 'abort');
  await server[Symbol.asyncDispose]();
  return 0;
}
