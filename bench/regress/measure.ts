/** The process in which run.ts measures one subject with one suite. */
import type { Subject, Suite } from './suite.ts';

const [name, subject = ''] = process.argv.slice(2);
const { suite } = (await import(`./${name}.ts`)) as { suite: Suite };
process.send?.(await suite.measure(JSON.parse(subject) as Subject), () => process.exit(0));
