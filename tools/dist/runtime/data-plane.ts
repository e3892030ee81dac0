/** The executable's entry point for the data-plane process. */
import { main } from '../../../src/data-plane/main.ts';

void main(process.argv).then((code) => {
  process.exitCode = code;
});
