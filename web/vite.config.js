import { defineConfig } from "vite";

// File names have no hashes: the crate `web-page` includes the files by name, and browsers cache them by ETag.
export default defineConfig({
  // Relative URLs, so that the page works below a path prefix of a reverse proxy.
  base: "./",
  build: {
    outDir: "../crates/http/web-page/dist",
    emptyOutDir: true,
    target: "es2023",
    modulePreload: false,
    assetsInlineLimit: 0,
    // The packages of tidings include these notices of the bundled libraries.
    license: { fileName: "licenses.txt" },
    rollupOptions: {
      output: {
        entryFileNames: "page.js",
        assetFileNames: "page[extname]",
      },
    },
  },
  // `npm run dev` forwards API requests to a running agent.
  server: {
    proxy: { "/v1": { target: process.env.TIDINGS_ADDR ?? "http://127.0.0.1:7480", ws: true } },
  },
  // The time limit is for a heavily loaded machine.
  test: { include: ["src/**/*.test.ts"], environment: "node", testTimeout: 60_000 },
});
