module.exports = require("#built/mod");
