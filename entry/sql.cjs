module.exports = require("#built/sql");
