module.exports = require("#built/testing");
