/** Runs the test files in its arguments in one process. All of them load before the first test starts. */
import { pathToFileURL } from 'node:url';

const imports = process.argv.slice(2).map((path) => `import ${JSON.stringify(pathToFileURL(path))};`);
try {
  await import(`data:text/javascript,${encodeURIComponent(imports.join(''))}`);
} catch (error) {
  // Node's test runner would print the message without the stack, which names the file.
  console.error(error);
  throw error;
}
